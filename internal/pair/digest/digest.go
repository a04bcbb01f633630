package digest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/member"
)

// Key holds the request, and then its answer.
const Key = "/twok/digest"

const format = 1

type state string

const (
	wanted    state = "wanted"
	running   state = "running"
	done      state = "done"
	compacted state = "compacted"
	failed    state = "failed"
)

type message struct {
	Format   int           `json:"format"`
	State    state         `json:"state"`
	Revision int64         `json:"revision,omitzero"`
	Digest   member.Digest `json:"digest,omitzero"`
	Error    string        `json:"error,omitzero"`
}

var (
	// ErrUnanswered: the survivor's agent is stopped, or only observes.
	ErrUnanswered = errors.New("the survivor's agent did not provide a digest")
	// ErrUnreadable: one of the agents could not read its database.
	ErrUnreadable = errors.New("the digest of a database could not be computed")
)

const (
	// acceptTimeout is how long a request waits for the survivor's agent to take it up.
	acceptTimeout = 3 * time.Second
	// finishTimeout is how long that agent may then take. It may have to wait for a compaction.
	finishTimeout = 2 * time.Minute
	pollInterval  = 100 * time.Millisecond
)

// Reader digests the local database at a revision.
type Reader func(ctx context.Context, revision int64) (member.Digest, error)

// Compare asks the survivor's agent for a digest, and compares it with this member's. The error is
// ErrUnanswered, ErrUnreadable, member.ErrCompacted if a compaction came in between, or etcd's.
func Compare(ctx context.Context, survivor clientv3.KV, own Reader) (equal bool, err error) {
	put, err := survivor.Put(ctx, Key, encode(message{State: wanted}))
	if etcdapi.Says(err, rpctypes.ErrNoSpace) {
		return false, fmt.Errorf("%w: %w", ErrUnanswered, err)
	}
	if err != nil {
		return false, fmt.Errorf("write %s: %w", Key, err)
	}
	revision := put.Header.Revision

	reading, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	var here member.Digest
	read := make(chan error, 1)
	go func() {
		var err error
		here, err = own(reading, revision)
		read <- err
	}()
	there, err := await(ctx, survivor, revision)
	if err != nil {
		cancel()
		<-read
		return false, err
	}
	switch err := <-read; {
	case errors.Is(err, member.ErrCompacted):
		return false, err
	case err != nil:
		return false, fmt.Errorf("%w: %w", ErrUnreadable, err)
	case here.CompactRevision != there.CompactRevision:
		return false, member.ErrCompacted
	}
	return here == there, nil
}

// await returns the answer to the request of a revision.
func await(ctx context.Context, survivor clientv3.KV, revision int64) (member.Digest, error) {
	for asked := time.Now(); ; {
		// Only a read that began after the time was over shows that there is no answer.
		waited := time.Since(asked)
		get, err := survivor.Get(ctx, Key)
		if err != nil {
			return member.Digest{}, fmt.Errorf("read %s: %w", Key, err)
		}
		m, _ := decode(get)
		switch {
		case m.Revision != revision, m.State == wanted:
			if waited > acceptTimeout {
				return member.Digest{}, ErrUnanswered
			}
		case m.State == done:
			return m.Digest, nil
		case m.State == compacted:
			return member.Digest{}, member.ErrCompacted
		case m.State == failed:
			return member.Digest{}, fmt.Errorf("%w: at the survivor: %s", ErrUnreadable, m.Error)
		case waited > finishTimeout:
			return member.Digest{}, ErrUnanswered
		}
		clock.Sleep(ctx, pollInterval)
	}
}

// Answer answers the request in the local etcd, if there is one. It also completes an answer that
// an earlier process has begun.
func Answer(ctx context.Context, local clientv3.KV, own Reader) error {
	ctx = clientv3.WithRequireLeader(ctx)
	get, err := local.Get(ctx, Key, clientv3.WithSerializable())
	if err != nil {
		return fmt.Errorf("read %s: %w", Key, err)
	}
	m, at := decode(get)
	if m.State == wanted {
		m.State = running
		at, err = replace(ctx, local, at, m)
		if err != nil || at == 0 {
			return err
		}
	}
	if m.State != running {
		return nil
	}
	reading, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	go cancelWhenReplaced(reading, cancel, local, at)
	var readErr error
	m.Digest, readErr = own(reading, m.Revision)
	switch {
	case readErr == nil:
		m.State = done
	case errors.Is(readErr, context.Canceled):
		return nil
	case errors.Is(readErr, member.ErrCompacted):
		m.State = compacted
		readErr = nil
	default:
		m.State = failed
		m.Error = readErr.Error()
	}
	if _, err = replace(ctx, local, at, m); etcdapi.Says(err, rpctypes.ErrNoSpace) {
		_, err = local.Delete(ctx, Key) // a full database still takes that, and both agents give up
	}
	return errors.Join(readErr, err)
}

// cancelWhenReplaced ends the work for a request when there is a newer one, which will not wait.
func cancelWhenReplaced(ctx context.Context, cancel func(), local clientv3.KV, revision int64) {
	for ctx.Err() == nil {
		time.Sleep(pollInterval)
		if get, err := local.Get(ctx, Key, clientv3.WithSerializable()); err == nil {
			if _, at := decode(get); at != revision {
				cancel()
			}
		}
	}
}

// replace writes m over the value of a revision, and returns the new one. Zero means that a newer
// request is there.
func replace(ctx context.Context, local clientv3.KV, revision int64, m message) (int64, error) {
	txn, err := local.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(Key), "=", revision)).
		Then(clientv3.OpPut(Key, encode(m))).
		Commit()
	if err != nil {
		return 0, fmt.Errorf("write %s: %w", Key, err)
	}
	if !txn.Succeeded {
		return 0, nil
	}
	return txn.Header.Revision, nil
}

func encode(m message) string {
	m.Format = format
	b, err := json.Marshal(m)
	if err != nil {
		panic(err) // it has only numbers and strings
	}
	return string(b)
}

// decode returns the message and the revision of its write. Anything else is an empty message.
func decode(get *clientv3.GetResponse) (m message, at int64) {
	if len(get.Kvs) == 0 || json.Unmarshal(get.Kvs[0].Value, &m) != nil || m.Format != format {
		return message{}, 0
	}
	at = get.Kvs[0].ModRevision
	if m.State == wanted {
		m.Revision = at
	}
	return m, at
}
