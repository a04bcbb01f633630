package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/daemon/check"
	"twok/internal/pair/agent"
	"twok/internal/pair/member"
	"twok/testing/lab"
)

// stuck waits until a site's agent says that a step is stuck, and checks that twok status and the
// log say so too.
func (p *pair) stuck(site string) (h lab.Health) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 30*time.Second+lab.WaitTimeout)
	defer cancel()
	p.Must(lab.Retry(ctx, site+" is stuck", func(ctx context.Context) (err error) {
		time.Sleep(200 * time.Millisecond)
		h, err = p.Site(site).Health(ctx)
		if err == nil && h.Stuck == nil {
			err = fmt.Errorf("%+v", h)
		}
		return err
	}))
	code, out, errs := p.run("status", "--arbiter", p.Arbiter, "--agents", healthAddress(p.Site(site)),
		"--endpoints", p.Site(lab.Other(site)).ClientURL)
	if code != 1 || !strings.Contains(out, ", stuck") || !strings.Contains(out, "stuck while rejoining") {
		p.Errorf("twok status: exit %d\n%s%s", code, out, errs)
	}
	if strings.Contains(h.Remedy, "wait") || !p.logContains(site, `"stuck":true`) {
		p.Errorf("the remedy is %q, or the log does not have it", h.Remedy)
	}
	return h
}

// refusesCheck waits until a check of the running agent refuses with these words.
func (p *pair) refusesCheck(site, name, words string) {
	p.Helper()
	p.checkIs(site, name, check.Refused, words)
}

func (p *pair) checkIs(site, name string, state check.State, words string) {
	p.Helper()
	lab.Eventually(p, "the check "+name+" says "+words, func(ctx context.Context) error {
		st, err := agent.FetchStatus(ctx, healthAddress(p.Site(site)))
		i := slices.IndexFunc(st.Checks, func(r check.Result) bool { return r.Name == name })
		switch {
		case err != nil || i < 0:
			return fmt.Errorf("it has not run: %v", err)
		case st.Checks[i].State != state || !strings.Contains(st.Checks[i].Detail, words):
			return fmt.Errorf("%+v", st.Checks[i])
		}
		return nil
	})
}

func healthAddress(s *lab.Site) string {
	return strings.TrimSuffix(strings.TrimPrefix(s.HealthURL, "http://"), "/health")
}

// refusesHashes is the URL of a front before a peer port that lets everything but hashes through.
func refusesHashes(t *testing.T, peerURL string) string {
	target, err := url.Parse(peerURL)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/hashkv") {
			http.Error(w, "blocked", http.StatusForbidden)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return front.URL
}

// zeroOldestPage overwrites the page of a stopped member's database that has its oldest revision.
func (p *pair) zeroOldestPage(site string) {
	p.Helper()
	path := member.DBPath(p.Site(site).DataDir)
	db, err := member.OpenDB(path)
	p.Must(err)
	var oldest member.Ref
	p.Must(db.Each("key", func(e member.Element) (bool, error) {
		oldest, _ = e.Ref()
		return true, nil
	}))
	p.Must(db.Close())
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	p.Must(err)
	page := int64(os.Getpagesize())
	_, err = file.WriteAt(make([]byte, page), oldest.Off/page*page)
	p.Must(err)
	p.Must(file.Close())
}

// A claim reads only the newest pages of the database, so the loser's data are kept although an
// older page is damaged. etcd panics on them, and the member then begins from an empty log.
//
// Rules: P13.
func TestLearnerThatPanics(t *testing.T) {
	long(t)
	for name, mode := range map[string]lab.Mode{"signal": lab.External, "supervise": lab.Supervise} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.6", func(c *lab.Config) { c.Mode = mode })
			p.panicsOK = true
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			for i := range 40 {
				_, err := p.Client("a").Put(p.WaitContext(), fmt.Sprint("old/", i), strings.Repeat("x", 900))
				p.Must(err)
			}
			p.Write()
			for _, damaged := range []bool{false, true} { // the first rejoin writes a newer token
				p.Must(p.Site("b").Kill())
				p.WaitForWrite("a write by the survivor")
				if damaged {
					p.zeroOldestPage("b")
				}
				p.Must(p.Site("b").Start())
				p.WaitForWhole()
			}
			p.wholeAndAudited()
			aside, err := filepath.Glob(filepath.Join(p.Site("b").DataDir, "member.*"))
			if err != nil || len(aside) != 1 || !strings.Contains(aside[0], "start-failed") {
				t.Errorf("set aside: %q, %v", aside, err)
			}
		})
	}
}

// After an upgrade from 3.5 the agent warns of 3.7 until a snapshot. If 3.7 is started all the
// same, it panics on any copy of the log, and the status says so. The data are set aside only once.
//
// Rules: P13, P22.
func TestUpgradeThatWouldPanic(t *testing.T) {
	long(t)
	panicking := lab.Binary(t, "3.7.0") // from 3.7.4 on, etcd skips such a request
	p := prepare(t, "3.5", func(c *lab.Config) {
		c.AgentFlags = append(c.AgentFlags, "--on-stop", "hand-over")
		// Otherwise a's agent makes its etcd take a snapshot once it is alone, which cures b (P33).
		c.EtcdFlags = []string{"--snapshot-count", "10000000"}
	})
	p.panicsOK = true
	binaries := map[string]switchable{"a": p.switchable("a", "3.5"), "b": p.switchable("b", "3.5")}
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	p.checkIs("b", "etcd-upgrade", check.OK, "nothing")
	// At its second start 3.6 takes a snapshot, which would cure b. So a must never take over.
	p.swap(func(rec *arbiter.Record) { rec.Pause = true })
	for _, site := range lab.Sites {
		p.health(site, "knows of the pause", func(h lab.Health) bool { return h.Reason == "paused" })
	}
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Stop())
		binaries[site].point(lab.Binary(t, "3.6"))
		p.Must(p.Site(site).Start())
		p.Must(p.WaitServing(p.WaitContext()))
	}
	p.swap(func(rec *arbiter.Record) { rec.Pause = false })
	p.WaitForWhole()
	p.checkIs("b", "etcd-upgrade", check.Warning, "3.7 would panic")

	p.health("b", "is armed", func(h lab.Health) bool { return h.Armed })
	// An agent that outlived the hand-over would start 3.6 again, and so cure b too.
	p.Must(p.Site("b").Stop())
	p.role("a", "alone")
	binaries["b"].point(panicking)
	p.Must(p.Site("b").Start())
	h := p.stuck("b")
	if !strings.HasPrefix(h.Stuck.EtcdFatal, "panic: ") || !strings.Contains(h.Remedy, h.Stuck.EtcdFatal) {
		t.Errorf("%+v, %+v", h, h.Stuck)
	}
	t.Log(h.Remedy)
	p.refusesCheck("b", "etcd-upgrade", "panics on it")
	p.Site("b").StopAgent()
	p.Must(p.Site("b").StartAgent())
	p.stuck("b")
	if aside, err := filepath.Glob(filepath.Join(p.Site("b").DataDir, "member.*")); len(aside) != 1 {
		t.Errorf("set aside: %q, %v", aside, err)
	}
	binaries["b"].point(lab.Binary(t, "3.6"))
	p.role("b", "following")
	p.reason("a", "snapshot-due")
	p.restartEtcd("a")
	p.WaitForWhole()
}

// An etcd that refuses its settings never opens its database, so the agent sees no process. The
// status has etcd's own words, and after the correction no check remembers that etcd was down.
func TestMistakeInEtcdSettings(t *testing.T) {
	long(t)
	files := issue(t, lab.NewCA("CA", validForAYear), t.TempDir(), validForAYear)
	p := start(t, "3.7", external, func(c *lab.Config) { c.TLS = files })
	b := p.Site("b")
	p.swap(func(rec *arbiter.Record) { rec.Pause = true })
	b.EtcdFlags("--snapshot-cuont=5")
	b.PauseRestarter()
	p.Must(b.StopEtcd())
	p.Must(b.StartEtcd())
	h := p.health("b", "names the mistake", func(h lab.Health) bool {
		return strings.Contains(h.Remedy, "snapshot-cuont")
	})
	if h.Reason != "etcd-not-started" || strings.Contains(h.Remedy, "configure it to restart") {
		t.Errorf("%+v", h)
	}
	b.StopAgent()
	p.Must(b.StartAgent())
	p.checkIs("b", "client-certificate", check.Warning, "connection refused")
	p.health("b", "names the mistake of an etcd that it has never seen", func(h lab.Health) bool {
		return h.Reason == "etcd-not-started" && strings.Contains(h.Remedy, "snapshot-cuont")
	})
	b.EtcdFlags()
	b.PauseRestarter()
	p.Must(b.StartEtcd())
	p.swap(func(rec *arbiter.Record) { rec.Pause = false })
	p.checkIs("b", "client-certificate", check.OK, "valid")
	p.wholeAndAudited()
}

func validForAYear(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(1, 0, 0) }
