package cluster

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

// reaches says whether a site can open a connection to a member.
func reaches(c *Test, from, to string) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	_, addr, _ := strings.Cut(c.Site(to).ClientURL, "://")
	conn, err := c.From(from)(ctx, addr)
	if err == nil {
		c.Must(conn.Close())
	}
	return err == nil
}

// Three members go on when two of them are cut apart, and when the leader is cut off.
func TestThreeMembers(t *testing.T) {
	c := Start(t, Options{Members: 3})
	w := c.Write("c")
	c.Must(c.Partition("a", "b"))
	if reaches(c, "a", "b") || reaches(c, "b", "a") || !reaches(c, "a", "c") || !reaches(c, "c", "b") {
		t.Error("the partition is not between a and b alone")
	}
	c.WaitForWrite(w)
	c.Must(c.HealAll())

	leader := c.LeaderSite()
	others := slices.DeleteFunc(c.Members(), func(site string) bool { return site == leader })
	majority := c.Write(others[0])
	c.Must(c.Isolate(leader))
	c.WaitForWrite(majority)
	if reaches(c, others[1], leader) {
		t.Errorf("%s is not cut off", leader)
	}
	c.Must(c.HealAll())
	for _, w := range []*lab.Writer{w, majority} {
		if r := c.Audit(w); len(r.Hashes) != 3 {
			t.Errorf("not three members were audited: %v", r.Hashes)
		}
	}

	// The audit misses a write that is gone, and a member that it was not given.
	w.Stop()
	client, err := c.ClientAt("a", c.Site("b").ClientURL)
	c.Must(err)
	defer client.Close()
	for key, revision := range w.Writes() {
		if revision > 0 {
			_, err := client.Delete(lab.Context(t), key)
			c.Must(err)
			break
		}
	}
	r, err := lab.Audit(lab.Context(t), w, c.AuditMembers()[:2])
	if err != nil || r.LostKeys != 1 || !strings.Contains(r.Membership, "not 2 voters") {
		t.Errorf("%s, %v", r, err)
	}
}

// Five members with TLS lose two sites. Programs run inside a site and end with it.
func TestFiveMembers(t *testing.T) {
	c := Start(t, Options{Members: 5, Minor: "3.6", TLS: true, Real: true, Sites: []string{"office"}})
	w := c.Write("office")
	out, err := c.Output(t.Context(), "office", "ip", "-brief", "address")
	if err != nil || !strings.Contains(out, c.Host("office")+"/") {
		t.Errorf("the addresses at the office: %q, %v", out, err)
	}
	sleeper, err := c.Run("e", "sleep", nil, "sleep", "1000")
	c.Must(err)
	for _, site := range []string{"d", "e"} {
		c.Must(c.Site(site).Kill())
	}
	lab.Until(t, "the program ends with its site", func() bool { return !sleeper.Alive() })
	c.WaitForWrite(w)
	for _, site := range []string{"d", "e"} {
		c.Must(c.Site(site).Start())
	}
	c.Must(c.WaitServing(lab.Context(t)))
	if r := c.Audit(w); len(r.Hashes) != 5 {
		t.Errorf("not five members were audited: %v", r.Hashes)
	}
}

func TestNumberOfMembers(t *testing.T) {
	for _, n := range []int{-1, 1, 6} {
		_, err := New(t.Context(), Options{Dir: t.TempDir(), Members: n})
		if err == nil || !strings.Contains(err.Error(), "choose 2 to 5") {
			t.Errorf("%d members: %v", n, err)
		}
	}
}
