package force

import (
	"errors"
	"path/filepath"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

// ReadLocal reads where the log in a data directory ends. etcd may be running on it. identity
// returns the member that the agent's state file names, because the log does not have the name.
func ReadLocal(dir string, identity func(dir string) (name string, id uint64, err error),
) (Local, error) {
	l, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(dir, "member", "wal"))
	if err != nil {
		return Local{}, err
	}
	s := l.Summary()
	local := Local{Dir: dir, Member: s.MemberID, Cluster: s.ClusterID,
		Last: arbiter.Position{Index: s.Last.Index, Term: s.Last.Term}}
	state, _ := statefile.Copy(dir) // identity reports the error
	// The agent puts these back, and reports one that it cannot read.
	if aside, _ := member.BetterAside(dir, s, state.Site().SetAside); aside.Path != "" {
		local.Dir = aside.Path
		local.Last = arbiter.Position(aside.Last)
	}
	data, err := member.ReadRunning(dir, l, 0)
	if data.Problem != failover.None && s.Last.Index != 0 {
		local.TokenErr = err
	}
	local.Token = data.Token
	local.Tail = data.Tail
	local.Seen = state.GenerationsSeen()
	for _, other := range state.Site().Other {
		local.Others = append(local.Others, etcdapi.Remote(other.ClientURLs)...)
	}
	local.Name, _, err = identity(dir) // the name stays when the ID changes
	return local, errors.Join(err, l.Close())
}
