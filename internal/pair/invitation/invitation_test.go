package invitation

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/clock"
	"twok/internal/paircert"
	"twok/testing/lab"
)

var contents = []byte("the keys of the CAs")

// inviter is a first member with an open invitation.
type inviter struct {
	*testing.T
	client *clientv3.Client
	dir    paircert.Directory
	secret Secret
}

func (v *inviter) must(err error) {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
}

func invite(t *testing.T, c *clientv3.Client) *inviter {
	v := &inviter{t, c, paircert.Directory(t.TempDir()), Secret(rand.Text())}
	v.must(v.secret.Offer(t.Context(), c, v.dir, contents, time.Now().Add(time.Hour)))
	return v
}

func single(t *testing.T) *clientv3.Client {
	n := lab.NewNode(t, lab.Minors[len(lab.Minors)-1])
	n.Start()
	return n.Serving()
}

// fetch runs beside an agent.
func (v *inviter) fetch(s Secret) ([]byte, error) {
	var agent sync.WaitGroup
	defer agent.Wait()
	ctx, cancel := context.WithTimeout(v.Context(), lab.WaitTimeout)
	defer cancel()
	agent.Go(func() {
		for clock.Sleep(ctx, 10*time.Millisecond) {
			if err := Answer(v.Context(), v.client, v.dir, time.Now()); err != nil {
				v.Error(err)
			}
		}
	})
	return s.Fetch(ctx, v.client)
}

// isAnswered plants a request, as anybody can who reaches etcd, and gives the agent one turn.
func (v *inviter) isAnswered(s Secret, now time.Time) bool {
	key, err := kem.GenerateKey()
	v.must(err)
	request, err := s.seal(message{Recipient: key.PublicKey().Bytes()})
	v.must(err)
	put, err := v.client.Put(v.Context(), Key, request, clientv3.WithLease(v.lease()))
	v.must(err)
	v.must(Answer(v.Context(), v.client, v.dir, now))
	get, err := v.client.Get(v.Context(), Key)
	v.must(err)
	return len(get.Kvs) > 0 && get.Kvs[0].ModRevision > put.Header.Revision
}

func (v *inviter) lease() clientv3.LeaseID {
	lease, err := v.client.Grant(v.Context(), 3600)
	v.must(err)
	return lease.ID
}

func (v *inviter) isOpen() bool {
	_, err := os.Stat(v.dir.Invitation())
	return !errors.Is(err, fs.ErrNotExist)
}

// A snapshot has each value that the key has had since the last compaction.
func TestHistoryAndSecretYieldNothing(t *testing.T) {
	v := invite(t, single(t))
	for range 2 { // an interrupted command asks again
		if got, err := v.fetch(v.secret); !bytes.Equal(got, contents) {
			t.Fatalf("fetched %q, %v", got, err)
		}
	}
	last, err := v.client.Get(t.Context(), Key)
	v.must(err)
	if last.Kvs[0].Lease == 0 {
		t.Error("the key has lost its lease")
	}
	recipients := map[string]bool{}
	for revision := last.Kvs[0].CreateRevision; revision <= last.Header.Revision; revision++ {
		get, err := v.client.Get(t.Context(), Key, clientv3.WithRev(revision))
		v.must(err)
		m, err := v.secret.open(get.Kvs[0].Value)
		v.must(err)
		if bytes.Contains(m.Contents, contents) {
			t.Errorf("the secret opens revision %d", revision)
		}
		if m.Contents != nil {
			recipients[string(m.Recipient)] = true
		}
	}
	// A key that follows from the secret, or one that is kept, would be the same twice.
	if len(recipients) != 2 {
		t.Errorf("two answers are sealed to %d keys", len(recipients))
	}

	// Nor does an etcd that is restored from the snapshot answer, without the first member's file.
	v.dir = paircert.Directory(t.TempDir())
	if v.isAnswered(v.secret, time.Now()) {
		t.Error("a request is answered from what etcd has")
	}
}

func TestOnlyTheOpenInvitationIsAnswered(t *testing.T) {
	v := invite(t, single(t))
	replaced := v.secret
	v.secret = Secret(rand.Text())
	v.must(v.secret.Offer(t.Context(), v.client, v.dir, contents, time.Now().Add(time.Hour)))
	if _, err := v.fetch(replaced); !errors.Is(err, ErrOver) {
		t.Errorf("the replaced invitation gets %v", err)
	}
	if v.isAnswered(replaced, time.Now()) {
		t.Error("the replaced invitation is answered")
	}
	_, err := v.client.MemberAddAsLearner(t.Context(), []string{"http://127.0.0.1:1"})
	v.must(err)
	if !v.isAnswered(v.secret, time.Now()) {
		t.Error("the open invitation is not answered beside a learner")
	}
	if v.isAnswered(v.secret, time.Now().Add(61*time.Minute)) || v.isOpen() {
		t.Error("the invitation outlasts its hour")
	}
	if _, err := v.fetch(v.secret); !errors.Is(err, ErrOver) {
		t.Errorf("after its hour the invitation gets %v", err)
	}
}

func TestASecondVoterEndsTheInvitation(t *testing.T) {
	p := lab.NewPair(t, lab.Minors[len(lab.Minors)-1], lab.WithoutAgents)
	p.Must(p.Start(p.WaitContext()))
	p.Must(p.WaitServing(p.WaitContext()))
	v := invite(t, p.Client("a"))
	if v.isAnswered(v.secret, time.Now()) || v.isOpen() {
		t.Error("the invitation is still open")
	}
	if _, err := v.fetch(v.secret); !errors.Is(err, ErrOver) {
		t.Errorf("the used invitation gets %v", err)
	}
}
