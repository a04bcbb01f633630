package stores

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"twok/arbiter"
	"twok/arbiter/configmap"
	"twok/arbiter/etcd"
)

// ErrCircular: the arbiter's store is, or depends on, the pair that it is to decide about. The
// record would be out of reach as soon as the pair lost its quorum.
var ErrCircular = errors.New("the arbiter depends on the pair itself")

// Guarded is what Circular may know of the pair, to find out whether a store depends on it.
type Guarded struct {
	Cluster uint64
	// Receives calls write, and says whether that write has arrived in the guarded etcd.
	Receives func(ctx context.Context, write func() (Mark, error)) (bool, error)
}

// Mark is a write to a store, as the etcd beneath that store has it.
type Mark struct {
	Revision int64
	Is       func(key []byte) bool
}

// Circular returns ErrCircular if the store of a scratch register depends on the guarded
// pair: the store is that etcd itself, or an apiserver that keeps its objects there.
func Circular(ctx context.Context, scratch arbiter.Register, g Guarded) error {
	switch r := scratch.(type) {
	case *etcd.Register:
		id, err := r.ClusterID(ctx)
		if err != nil || id != g.Cluster {
			return err
		}
		// Each etcd that was founded with its defaults has the same ID.
		found, err := g.Receives(ctx, func() (Mark, error) {
			key, revision, err := r.Mark(ctx)
			return Mark{revision, func(k []byte) bool { return string(k) == key }}, err
		})
		if err != nil || !found {
			return err
		}
		return fmt.Errorf("%w: %s is the cluster %s, which this agent guards",
			ErrCircular, r, arbiter.FormatID(id))
	case *configmap.Register:
		found, err := g.Receives(ctx, func() (Mark, error) {
			place, err := r.Mark(ctx)
			return Mark{place.Revision, func(k []byte) bool { return place.Is(k, place.Revision) }}, err
		})
		if err != nil || !found {
			return err
		}
		return fmt.Errorf("%w: the API server of %s keeps it in the etcd that this agent guards",
			ErrCircular, r)
	}
	return nil
}

// Host returns the host in an arbiter's URL, for the warning about a store beside a member. It
// returns "" if the URL has no host or several.
func Host(raw string) string {
	scheme, _, _ := strings.Cut(raw, "://")
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	switch scheme {
	case "http", "https":
		return u.Hostname()
	case "etcd":
		if !strings.Contains(u.Host, ",") {
			return u.Hostname()
		}
	case "s3", "azblob", "gs":
		if e, err := url.Parse(u.Query().Get("endpoint")); err == nil {
			return e.Hostname()
		}
	}
	return ""
}
