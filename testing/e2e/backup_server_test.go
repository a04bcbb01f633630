package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter/httpcas"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/objects"
	"twok/internal/pair/stores"
	"twok/testing/lab"
)

// A pair backs up to twok's server with the token of its record. A full quota costs it nothing else.
func TestBackupsFillTheArbitersQuota(t *testing.T) {
	lab.Long(t)
	const root = "the-token-of-the-server"
	token, err := httpcas.ScopedToken(root, "pair")
	dir := t.TempDir()
	rootFile, tokenFile := filepath.Join(dir, "tokens"), filepath.Join(dir, "token")
	err = errors.Join(err, os.WriteFile(rootFile, []byte(root), 0o600), os.WriteFile(tokenFile, []byte(token), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TWOK_ARBITER_TOKEN_FILE", tokenFile)
	server := lab.RunStore(t, "http", "--tokens-file", rootFile, "--backup-quota", "300kB")
	record, err := stores.Open(server.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &backedUp{pair: forcing(t, "3.7", func(c *lab.Config) {
		c.Arbiter, c.Register, c.CutArbiter = server.URL, record, false
		c.AgentEnv = []string{"TWOK_ARBITER_TOKEN_FILE=" + tokenFile}
		c.AgentFlags = append(c.AgentFlags, "--backup", server.URL)
	}), store: filepath.Join(filepath.Dir(server.Log), "store", httpcas.BackupsDir, "pair")}
	lab.Until(p, "the server has a snapshot", func() bool {
		_, err := os.Stat(p.store)
		return err == nil && len(p.items(backup.Snapshots)) > 0
	})
	first := p.items(backup.Snapshots)[0]

	store, err := stores.OpenBackup(server.URL, server.URL)
	p.Must(err)
	for i := 0; !errors.Is(err, objects.ErrFull); i++ {
		p.Must(err)
		err = store.Put(t.Context(), fmt.Sprint("ballast/", i), bytes.NewReader(nil), 0)
	}
	code, _, stderr := p.run("backup", "now", "--data-dir", p.Site(p.LeaderSite()).DataDir)
	if code == 0 || !strings.Contains(stderr, "--backup-quota") {
		t.Errorf("backup now: status %d; %s", code, stderr)
	}
	for _, site := range lab.Sites {
		p.health(site, "armed", func(h lab.Health) bool { return h.Armed })
	}

	p.Write()
	survivor, _ := p.aloneByCut()
	p.takesWrites(survivor)
	p.problem(survivor, "quota of 300 kB")
	p.HealLink()
	p.wholeAndAudited()
	if _, err := os.Stat(p.path(first)); err != nil {
		t.Errorf("the last good snapshot: %v", err)
	}
}
