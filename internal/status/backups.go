package status

import (
	"fmt"
	"slices"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/recordtext"
)

// Backups is what the agents say of the pair's backups. Each member's problem is one of its checks.
type Backups struct {
	SnapshotAt time.Time `json:"snapshot_at,omitzero"` // the newest one
	CopiesLog  bool      `json:"copies_log"`           // a lone member's newest writes are stored
}

// sumUpBackups also finds a member that would have no copy of its log after a takeover.
func (p *Pair) sumUpBackups() {
	p.Backups = nil
	for _, m := range p.Members {
		report := m.agentReport()
		if report == nil || report.Backup == nil {
			continue
		}
		if p.Backups == nil {
			p.Backups = &Backups{}
		}
		if report.Backup.SnapshotAt.After(p.Backups.SnapshotAt) {
			p.Backups.SnapshotAt = report.Backup.SnapshotAt
		}
		p.Backups.CopiesLog = p.Backups.CopiesLog || report.Backup.CopiesLog
	}
	lacks := agentreport.Check{Name: agentreport.BackupCheck, State: check.Warning.String(),
		Detail: "the other member makes backups, and this one does not",
		Remedy: "give its agent the same --backup: docs/backup.md"}
	for i, m := range p.Members {
		report := m.agentReport()
		if p.Backups != nil && report != nil && report.Backup == nil &&
			!slices.Contains(m.Checks, lacks) {
			p.Members[i].Checks = append(m.Checks, lacks)
		}
	}
}

// text is empty without backups.
func (b *Backups) text(now time.Time) string {
	if b == nil {
		return ""
	}
	text := "The agents have not seen a backup since their start: see twok backup list."
	if !b.SnapshotAt.IsZero() {
		text = fmt.Sprintf("The last backup was taken %s.", recordtext.Age(b.SnapshotAt.UnixMilli(), now))
	}
	if b.CopiesLog {
		text += " The survivor copies its newest writes to the backups each second."
	}
	return text + "\n"
}
