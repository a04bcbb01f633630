package news

import "twok/internal/notify"

// withBackups reports a problem of the backups, and its end, once it has lasted for View.After. If
// both agents have one, the leader's reports it.
func (s State) withBackups(v View) (_ State, event notify.Event, text string) {
	own := v.Own.Backup
	fails := own != nil && own.Problem != ""
	isLeftToOther := fails && !v.leads() && v.Other != nil && v.Other.Backup != nil &&
		v.Other.Backup.Problem != ""
	// A member without a leader makes no backups, and so shows no problem.
	isUnknown := own == nil || !v.phase().HasLeader()
	if fails == s.BackupsFail || isLeftToOther || isUnknown || s.backupAsToldAt.IsZero() {
		s.backupAsToldAt = v.Now
	}
	if v.Now.Sub(s.backupAsToldAt) <= v.After {
		return s, "", ""
	}
	s.BackupsFail = fails
	s.backupAsToldAt = v.Now
	if fails { // the problem's text may name a store, which is not for a chat
		return s, notify.BackupsFail,
			"The backups of the etcd member " + v.name() + " fail; run twok status."
	}
	return s, notify.BackupsWork, "The backups of the etcd member " + v.name() + " work again."
}
