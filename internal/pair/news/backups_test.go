package news

import (
	"testing"

	"twok/internal/notify"
	"twok/internal/pair/agentreport"
)

func TestBackups(t *testing.T) {
	if notify.BackupsFail.Severity() != notify.Warning || notify.BackupsWork.Severity() != notify.Info {
		t.Error("the events lack their severity")
	}
	work := func(v *View) { v.Own.Backup = &agentreport.Backup{} }
	fail := func(v *View) { v.Own.Backup = &agentreport.Backup{Problem: "full"} }
	follows := func(v *View) { v.Own.Role = "following" }
	otherFails := func(v *View) { v.Other.Backup = &agentreport.Backup{Problem: "full"} }
	for _, c := range []struct {
		name, want string
		spans      []span
	}{
		{"a short failure", "", []span{lasts(10, work), lasts(50, fail), lasts(100, work)}},
		{"a long one", "backups-fail@70 backups-work@370", []span{lasts(10, work), lasts(300, fail), lasts(100, work)}},
		{"a restart repeats nothing", "backups-fail@61", []span{lasts(100, fail), {}, lasts(10, work), lasts(100, fail)}},
		{"the leader reports a shared one", "", []span{lasts(300, fail, follows, otherFails)}},
		{"the follower reports its own", "backups-fail@61", []span{lasts(300, fail, follows)}},
	} {
		if got := play(c.spans); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
