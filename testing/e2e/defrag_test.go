package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"twok/testing/lab"
)

// etcd 3.5 answers no Status call while it defragments. A defragmentation that lasts much longer
// than claim-after is not killed, and the pair stays as it is (P22).
func TestLongDefragmentation(t *testing.T) {
	long(t)
	strace, err := exec.LookPath("strace")
	if err != nil {
		lab.Missing(t, "install strace: it makes the defragmentation slow")
	}
	p := start(t, "3.5")
	p.Writer.Stop() // a write would wait for the database, and hold up the test's own calls
	site := lab.Other(p.LeaderSite())
	etcd := p.etcdPID(site)
	// The rename of the new database is held up, as a slow disk holds up its copy.
	slow := exec.CommandContext(p.WaitContext(), strace, "-f", "-o", os.DevNull, "-p", fmt.Sprint(etcd),
		"-e", "trace=/^rename", "-e", fmt.Sprintf("inject=/^rename:delay_enter=%d:when=1", 2*claimTime.Microseconds()))
	attached, err := slow.StderrPipe()
	p.Must(err)
	p.Must(slow.Start())
	defer func() { _ = slow.Process.Signal(os.Interrupt); _ = slow.Wait() }() // it ends by that signal
	_, err = bufio.NewReader(attached).ReadString('\n')
	p.Must(err)

	done, began := make(chan error, 1), time.Now()
	go func() {
		_, err := p.Client(site).Defragment(p.WaitContext(), p.Site(site).ClientURL)
		done <- err
	}()
	p.reason(site, "etcd-unseen")
	p.Must(<-done)
	if rec := p.WaitForWhole(); rec.Generation != 1 || p.etcdPID(site) != etcd || time.Since(began) < claimTime {
		t.Errorf("after %v: generation %d, etcd was process %d and is %d",
			time.Since(began), rec.Generation, etcd, p.etcdPID(site))
	}
}
