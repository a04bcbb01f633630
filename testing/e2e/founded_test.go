package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// grown is a pair as kubeadm makes it: a founded the cluster alone, and b was added. The flags of
// both then name only the member itself, as they do after an upgrade by kubeadm.
func grown(t *testing.T, minor string, mode lab.Mode) *pair {
	p := prepare(t, minor, func(c *lab.Config) { c.Mode = mode })
	p.Must(p.StartArbiter(p.WaitContext()))
	a, b := p.Site("a"), p.Site("b")
	a.EtcdFlags("--initial-cluster", "a="+a.AdvertisedPeerURL)
	p.Must(a.Start())
	p.reason("a", "one-member") // until then, the agent may stop a new cluster to read the record
	p.Must(a.WaitServing(p.WaitContext()))
	lab.Eventually(p, "add b", func(ctx context.Context) error {
		_, err := p.Client("a").MemberAdd(ctx, []string{b.AdvertisedPeerURL})
		return err
	})
	b.EtcdFlags("--initial-cluster-state", "existing")
	p.Must(b.Start())
	p.WaitForWhole()
	b.EtcdFlags("--initial-cluster", "b="+b.AdvertisedPeerURL)
	p.Write()
	return p
}

// A site loses its whole disk, and its flags name no other member. It finds the survivor through
// the record, and rejoins with the same flags. Where somebody else starts etcd first, the cluster
// that it founds is stopped and set aside: at a it has the pair's own cluster ID, at b another one.
func TestFlagsNameOneMember(t *testing.T) {
	long(t)
	for _, c := range []struct {
		minor, lost string
		mode        lab.Mode
	}{{"3.7", "a", lab.Supervise}, {"3.6", "a", lab.External}, {"3.5", "b", lab.External}} {
		t.Run(c.minor+"/"+c.lost+"/"+string(c.mode), func(t *testing.T) {
			t.Parallel()
			p := grown(t, c.minor, c.mode)
			lost, survivor := p.Site(c.lost), lab.Other(c.lost)
			if _, r := p.check("a"); (r.get("initial-cluster").State.String() == "warning") != (c.mode == lab.External) {
				t.Errorf("while the pair is whole the check says %+v", r.get("initial-cluster"))
			}
			p.Must(lost.Kill())
			p.WaitForWrite("the survivor leads alone")
			p.confirmed()
			p.Writer.Stop()
			p.Must(os.RemoveAll(lost.DataDir))
			p.CutLink()
			p.Must(lost.Start())
			if c.mode == lab.External {
				p.role(c.lost, "fenced")
			} else {
				p.role(c.lost, "lost")
			}
			p.HealLink()
			if rec := p.WaitForWhole(); rec.Survivor.Name != survivor {
				t.Errorf("the record names %q", rec.Survivor.Name)
			}
			p.Log(p.Audit())
			aside, err := filepath.Glob(filepath.Join(lost.DataDir, "member.set-aside-founded-anew*"))
			if err != nil || (len(aside) == 1) != (c.mode == lab.External) {
				t.Errorf("set aside: %q, %v", aside, err)
			}
		})
	}
}

// A disk is restored to the time when its member was alone. In supervise mode its etcd never starts
// on those data.
func TestDataCheckedBeforeEtcdStarts(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	survivor := p.LeaderSite()
	s, other := p.Site(survivor), p.Site(lab.Other(survivor))
	p.Must(other.Kill())
	p.WaitForWrite("the survivor leads alone")
	p.confirmed()
	p.Must(s.Kill())
	restore := p.saved(survivor)

	p.Must(s.Start())
	p.WaitForWrite("the survivor starts")
	p.Must(other.Start())
	p.wholeAndAudited()

	p.Must(other.Kill())
	p.Must(s.Kill())
	restore()
	before := len(p.agentLines(survivor))
	p.Must(s.Start())
	p.reason(survivor, "rolled-back")
	if slices.ContainsFunc(p.agentLines(survivor)[before:], func(l string) bool { return strings.Contains(l, "started etcd") }) {
		t.Error("etcd was started on the restored disk")
	}
	p.Must(other.Start())
	p.wholeAndAudited()
}
