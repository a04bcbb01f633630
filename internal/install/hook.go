package install

import (
	"context"
	"errors"
	"os"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/pair/control"
	"twok/internal/pair/member"
)

// A Hook is a request that etcd's unit sends to the agent of a data directory. It returns a text
// for the journal.
type Hook func(ctx context.Context, dataDir string) ([]byte, error)

// CallAgent sends a hook's request. It tries again while systemd is starting that agent, as at
// boot.
//
// Errors: call's, such as control.ErrNoAgent.
func CallAgent(ctx context.Context, dataDir string, timeout time.Duration, call Hook,
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Second) // the agent answers at timeout
	defer cancel()
	text, err := call(ctx, dataDir)
	giveUp := time.Now().Add(agentStartTime)
	for errors.Is(err, control.ErrNoAgent) && time.Now().Before(giveUp) && agentIsWanted(ctx) {
		time.Sleep(50 * time.Millisecond)
		text, err = call(ctx, dataDir)
	}
	return text, err
}

// AnnounceStart is the Hook before etcd's start. If the data directory is gone, it makes a new one,
// as etcd is about to, because the agent needs one to answer.
func AnnounceStart(ctx context.Context, dataDir string) ([]byte, error) {
	if os.Mkdir(dataDir, 0o700) == nil { // otherwise it exists, or etcd reports why it cannot
		dir, err := os.Open(dataDir)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(member.GiveToOwner(dir), dir.Close()); err != nil {
			return nil, err
		}
	}
	return control.AnnounceStart(ctx, dataDir)
}

// agentStartTime is more than an agent needs to notice a new data directory, to be restarted, and
// to open its socket.
const agentStartTime = 5 * time.Second

// agentIsWanted says whether systemd runs an agent, or is about to.
func agentIsWanted(ctx context.Context) bool {
	if !systemd.Booted() {
		return false
	}
	for _, unit := range []string{agentUnit, superviseUnit} {
		s, err := systemd.Show(ctx, unit)
		if err == nil && (s.PID != 0 || s.Active == "activating") {
			return true
		}
	}
	return false
}
