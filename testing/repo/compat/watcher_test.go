package compat

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

const (
	// watcherFact marks the releases whose watcher writes holds and preferences, and releases pods.
	watcherFact = "flag twok kubeadm watch --prefer-pods"
	// recorderVariable names the directory into which TestRecordWatcher writes.
	recorderVariable = "COMPAT_RECORD_WATCHER"

	holdFile        = "hold.json"
	preferredFile   = "preferred.json"
	preferredMember = "8e9e05c52164694d"
)

// recorders are the files that have a TestRecordWatcher.
var recorders = []string{
	"testing/repo/compat/watcher_test.go", "internal/nodeloss/released_test.go",
}

// recordWatcher stores what a watcher writes about a lost node. The tour's node has no etcd and no
// pods, so the recorders call the commit's code. A commit that lacks a recorder gets today's.
func recordWatcher(t *testing.T, source, stored string) {
	stored = must(filepath.Abs(stored))(t)
	check(t, os.RemoveAll(stored))
	check(t, os.MkdirAll(stored, 0o755))
	for _, file := range recorders {
		if _, err := os.Stat(filepath.Join(source, file)); errors.Is(err, fs.ErrNotExist) {
			today := must(os.ReadFile(filepath.Join(must(lab.Root())(t), file)))(t)
			write(t, filepath.Join(source, file), today)
		}
		cmd := exec.CommandContext(t.Context(), "go", "test", "-trimpath", "-count=1", "-v",
			"-run", "^TestRecordWatcher$", "./"+filepath.Dir(file))
		cmd.Dir = source
		cmd.Env = cleanEnv(recorderVariable + "=" + stored)
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("%s: %v\n%s", file, err, out)
		}
	}
}

// TestRecordWatcher stores the keys that a watcher writes into etcd.
func TestRecordWatcher(t *testing.T) {
	stored := os.Getenv(recorderVariable)
	if stored == "" {
		t.Skip("TestRecord runs this in the source of a release")
	}
	n := lab.NewNode(t, "3.7")
	n.Start()
	ctx, c := lab.Context(t), n.Serving()
	must(pairtoken.Hold(ctx, c, "a fence command may still power b off", time.Minute))(t)
	check(t, agentreport.SetPreferred(ctx, c, preferredMember, true))
	for file, prefix := range map[string]string{
		holdFile: "/twok/hold/", preferredFile: "/twok/preferred/",
	} {
		kvs := must(c.Get(ctx, prefix, clientv3.WithPrefix()))(t).Kvs
		if len(kvs) != 1 {
			t.Fatalf("below %s there is %v", prefix, kvs)
		}
		key := storedKey{string(kvs[0].Key), string(kvs[0].Value), kvs[0].Lease}
		write(t, filepath.Join(stored, file), must(json.MarshalIndent(key, "", "  "))(t))
	}
}

// eachWatcherKey puts each release's key into an etcd, with a lease, while f runs.
func eachWatcherKey(t *testing.T, name string, f func(*clientv3.Client, storedKey)) {
	n := lab.NewNode(t, "3.7")
	n.Start()
	ctx, c := lab.Context(t), n.Serving()
	for _, file := range find(t, "testdata", "*", "stored", "watcher", name) {
		var key storedKey
		check(t, json.Unmarshal(must(os.ReadFile(file))(t), &key))
		lease := must(c.Grant(ctx, int64(lab.WaitTimeout.Seconds())))(t).ID
		must(c.Put(ctx, key.Key, key.Value, clientv3.WithLease(lease)))(t)
		f(c, key)
		must(c.Revoke(ctx, lease))(t)
	}
}

// A stored hold keeps the token from being written, and the refusal names its key and its cause.
func TestStoredHolds(t *testing.T) {
	t.Parallel()
	file := find(t, "testdata", "*", "stored", "new", "token.json")[0]
	token, _, err := pairtoken.Decode(must(os.ReadFile(file))(t))
	check(t, err)
	eachWatcherKey(t, holdFile, func(c *clientv3.Client, hold storedKey) {
		_, sent, err := pairtoken.Put(lab.Context(t), c, token,
			func(failover.Token) error { return nil })
		if sent || !errors.Is(err, pairtoken.ErrHeld) {
			t.Fatalf("with %+v the token is sent: %t, %v", hold, sent, err)
		}
		if !strings.Contains(err.Error(), hold.Key) || !strings.Contains(err.Error(), hold.Value) {
			t.Errorf("%+v is read as %v", hold, err)
		}
	})
}

// A stored preference counts for its member, and today's watcher deletes it.
func TestStoredPreferences(t *testing.T) {
	t.Parallel()
	eachWatcherKey(t, preferredFile, func(c *clientv3.Client, key storedKey) {
		ctx := lab.Context(t)
		if !must(agentreport.IsPreferredOver(ctx, c, preferredMember, "1"))(t) {
			t.Errorf("%+v prefers nobody", key)
		}
		check(t, agentreport.SetPreferred(ctx, c, preferredMember, false))
		if must(c.Get(ctx, key.Key))(t).Count != 0 {
			t.Errorf("%+v is not deleted", key)
		}
	})
}
