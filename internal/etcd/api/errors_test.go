package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/auth"

	"twok/testing/lab"
)

// Each line of etcd gives these answers in its own way. Each is recognised, and as nothing else.
func TestAnswersOfEachLine(t *testing.T) {
	for _, minor := range lab.Minors {
		t.Run(minor, func(t *testing.T) {
			if minor != "3.7" {
				lab.Long(t)
			}
			t.Parallel()
			testAnswers(t, minor)
		})
	}
}

func testAnswers(t *testing.T, minor string) {
	says := func(answer error) func(error) bool { return func(err error) bool { return Says(err, answer) } }
	kinds := map[string]func(error) bool{"denied": Denied, "password": WrongPassword,
		"leaderless": Leaderless, "learner": RefusedByLearner, "future": says(rpctypes.ErrFutureRev),
		"lease": says(rpctypes.ErrLeaseNotFound), "follower": says(rpctypes.ErrNotLeader)}
	expect := func(want string, call func(context.Context) error) {
		t.Helper()
		lab.Eventually(t, "the answer is "+want, func(ctx context.Context) error {
			err := call(ctx)
			for kind, is := range kinds {
				if is(err) != strings.Contains(want, kind) || want == "" && err != nil {
					return fmt.Errorf("%s is %t for %v", kind, is(err), err)
				}
			}
			return nil
		})
	}
	as := func(user, password string) *Dialer {
		return &Dialer{Login: &Login{User: user, Password: func() (string, error) { return password, nil }}}
	}
	read := func(c *clientv3.Client, revision int64) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := pb.NewKVClient(c.ActiveConnection()).Range(clientv3.WithRequireLeader(ctx),
				&pb.RangeRequest{Key: []byte("k"), Revision: revision, Serializable: true})
			return err
		}
	}

	nodes := lab.NewNodes(t, minor, 2)
	voter, learner := nodes[0], nodes[1]
	first := startWithAuth(t, voter, 1, "--initial-cluster", "a="+voter.PeerURL)
	root := as("root", "secret")
	c := dialFor(t, root, voter)
	expect("denied", read(dialFor(t, &Dialer{}, voter), 0))
	expect("denied", read(dialFor(t, as("reader", "secret"), voter), 0))
	expect("denied password", read(dialFor(t, as("nobody", "secret"), voter), 0))
	for password, cause := range map[string]string{"secret ": "whitespace", `"secret"`: "quotes"} {
		err := read(dialFor(t, as("root", password), voter), 0)(t.Context())
		if !WrongPassword(err) || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", password, err)
		}
	}
	expect("future", read(c, math.MaxInt64))
	expect("lease", func(ctx context.Context) error { _, err := c.Revoke(ctx, 1); return err })

	added, err := c.MemberAddAsLearner(lab.Context(t), []string{learner.PeerURL})
	if err != nil {
		t.Fatal(err)
	}
	learner.Start("--initial-cluster-state", "existing")
	expect("learner", read(dialFor(t, as("root", "secret"), learner), 0))
	second := dialFor(t, root, learner)
	expect("", read(second, 0)) // with a token of the voter
	expect("", func(ctx context.Context) error { _, err := c.MemberPromote(ctx, added.Member.ID); return err })
	expect("follower", func(ctx context.Context) error {
		_, atFirst := c.MoveLeader(ctx, added.Header.MemberId)
		_, atSecond := second.MoveLeader(ctx, added.Header.MemberId)
		return errors.Join(atFirst, atSecond)
	})
	first.Signal(syscall.SIGKILL)
	expect("leaderless", read(second, 0))
}

func TestAnswersOfPackageAuth(t *testing.T) {
	for raw, answer := range map[error]error{
		auth.ErrUserNotFound: rpctypes.ErrUserNotFound, auth.ErrUserEmpty: rpctypes.ErrUserEmpty,
		auth.ErrAuthOldRevision: rpctypes.ErrAuthOldRevision, auth.ErrAuthFailed: rpctypes.ErrAuthFailed,
		auth.ErrInvalidAuthToken: rpctypes.ErrInvalidAuthToken, auth.ErrAuthNotEnabled: rpctypes.ErrAuthNotEnabled,
		auth.ErrPermissionDenied: rpctypes.ErrPermissionDenied,
	} {
		if !Says(raw, answer) {
			t.Errorf("%q is not taken for %q", raw, answer)
		}
	}
}
