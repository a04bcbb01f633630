package fleet

import (
	"testing"
	"time"

	"twok/testing/lab"
)

// WaitForWrite waits for a write that begins after the call.
func WaitForWrite(t testing.TB, w *lab.Writer) {
	t.Helper()
	select {
	case <-w.NextAck():
	case <-time.After(lab.WaitTimeout):
		t.Fatal("no write is acknowledged")
	}
}

// Audit ends the test unless there are acknowledged writes, and each member has all of them.
func Audit(t testing.TB, w *lab.Writer, members []lab.AuditMember) {
	t.Helper()
	report, err := lab.Audit(lab.Context(t), w, members)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(report)
	if !report.OK() || report.Acked == 0 {
		t.Fatal("the audit failed")
	}
}
