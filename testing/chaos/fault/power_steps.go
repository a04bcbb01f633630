package fault

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"twok/internal/pair/agent"
	"twok/testing/lab"
	"twok/walsurgery"
)

// powerAtSteps play the scripts of the named steps, with a power loss as the disruption. The seed
// chooses the step, because a fault for each would crowd all others out of a soak.
func powerAtSteps(r reach) (all []Fault) {
	for _, part := range []struct {
		name, list string
		run        func(ctx context.Context, s *Stage, point string) error
	}{
		{"claim", claimSteps, claimStep}, {"live", liveSteps, liveStep},
		{"return", rejoinSteps, rejoinStep}, {"token", tokenSteps, tokenStep},
		{"hand-over", drainSteps, handOverStep},
	} {
		f := Fault{
			Name: "power-step-" + part.name, Roles: bothRoles, Claims: 1, Rows: []string{"F19"},
			About: "at one of the steps of " + part.name, Needs: Needs{Failpoints: true},
		}
		f.Run = func(ctx context.Context, s *Stage) error {
			points := slices.DeleteFunc(strings.Fields(part.list), func(point string) bool {
				return onlyForLeader(point) && s.Role != Leader
			})
			point := points[s.Rand.IntN(len(points))]
			s.Note("the step is %s", point)
			s.atStep = func(ctx context.Context, site string) error {
				off := r.sites(site)
				on := off
				// A member that the script has ended stays down until the script starts it.
				if other := lab.Other(site); part.name == "hand-over" || !s.Site(other).AgentAlive() {
					on = without(off, other)
				}
				return do(ctx, asStep(func() error { return s.PowerOff(off...) }), s.powerOn(on...))
			}
			return part.run(ctx, s, point)
		}
		switch part.name {
		case "claim":
			f.Needs.Takeover = Restart
		case "live": // the link may heal before the claim is made
			f.Needs.Takeover, f.Claims = Live, 0
		case "hand-over":
			f.Needs.Modes, f.Prepare = []string{"supervise"}, handsOver
		}
		all = append(all, f)
	}
	return all
}

// powerAfterStores cut the power just after the agent has stored something, and look for that on
// the disk. A pair gets over most such losses, so the clients' history would not show them.
func powerAfterStores() (all []Fault) {
	for _, stored := range []struct {
		name, what, point string
		read              func(dataDir string) (string, error)
	}{
		{"claimed", "the claim in the state file", "agent/swap-claim/after", savedClaim},
		{"appended", "the end of the log", "agent/append/after", endOfLog},
	} {
		all = append(all, Fault{
			Name: "power-" + stored.name, Roles: bothRoles, Claims: 1,
			About: "the target loses its power at " + stored.point + ", and keeps " + stored.what,
			Needs: Needs{Failpoints: true, Takeover: Restart},
			Run: func(ctx context.Context, s *Stage) error {
				s.atStep = func(_ context.Context, site string) error {
					if err := s.keepsInPowerLoss(site, stored.read); err != nil {
						return fmt.Errorf("%s: %w", stored.what, err)
					}
					return s.Up(site)
				}
				return claimStep(ctx, s, stored.point)
			},
		})
	}
	return all
}

// keepsInPowerLoss returns an error unless read finds the same before and after a power loss.
func (s *Stage) keepsInPowerLoss(site string, read func(dataDir string) (string, error)) error {
	if err := s.Kill(site); err != nil { // the agent has the locks of the log
		return err
	}
	before, err := read(s.Site(site).DataDir)
	if err != nil {
		return err
	}
	if err := s.PowerOff(site); err != nil {
		return err
	}
	after, err := read(s.Site(site).DataDir)
	if err != nil {
		return fmt.Errorf("after the power loss: %w", err)
	}
	if after != before {
		return fmt.Errorf("it was %s, and is %s after the power loss", before, after)
	}
	return nil
}

func savedClaim(dataDir string) (string, error) {
	data, err := os.ReadFile(filepath.Join(dataDir, agent.StateFileName))
	if err != nil {
		return "", err
	}
	var state struct {
		Own struct {
			Nonces []string `json:"claim_nonces"`
		} `json:"own_claim"`
	}
	if err := json.Unmarshal(data, &state); err != nil {
		return "", fmt.Errorf("the file has %d bytes: %w", len(data), err)
	}
	if len(state.Own.Nonces) == 0 {
		return "", errors.New("the file has none")
	}
	return strings.Join(state.Own.Nonces, " "), nil
}

func endOfLog(dataDir string) (string, error) {
	l, err := walsurgery.Inspect(nil, filepath.Join(dataDir, "member", "wal"))
	if err != nil {
		return "", err
	}
	defer l.Close()
	last := l.Summary().Last
	return fmt.Sprintf("%d@%d", last.Index, last.Term), nil
}
