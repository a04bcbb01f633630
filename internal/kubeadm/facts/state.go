package facts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"twok/internal/install"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// Where the state is stored, and in which format.
const (
	StateDir    = "/var/lib/twok-kubeadm"
	StateFile   = StateDir + "/state.json"
	stateFormat = 1
)

// State is what Install has changed on this node, so that Remove takes back that and no more.
// docs/design/formats.md describes the file.
type State struct {
	Format int `json:"format"`
	// Services are those that had no unit before.
	Services []string `json:"services"`
	// Kubeconfigs has, by path, where each file led before.
	Kubeconfigs map[string]Server `json:"kubeconfigs"`
	Endpoints   EndpointsPhase    `json:"endpoints,omitempty"`
	// Applications lets the watcher act on lost nodes. An upgrade of the package alone does not.
	Applications bool `json:"applications,omitempty"`
	// JoinOnly says that kubeadm-config has got JoinOnlyFlag from this node.
	JoinOnly bool `json:"join_only,omitempty"`

	Exists bool `json:"-"` // there was a file
}

// EndpointsPhase is how far a control-plane node is with --endpoints.
type EndpointsPhase string

// The phases, as the state file and the reports store them.
const (
	EndpointsOff        EndpointsPhase = ""
	EndpointsPublishing EndpointsPhase = "publishing" // the apiserver waits for its turn
	EndpointsOn         EndpointsPhase = "on"
	EndpointsFailed     EndpointsPhase = "failed" // the flag was taken back
)

// Owns says whether Install has brought a service, so that Remove takes it away.
func (s *State) Owns(svc install.Service) bool { return slices.Contains(s.Services, svc.Name) }

// ReadState returns an empty state if there is no file, and refuses a newer format.
func ReadState() (*State, error) {
	s := &State{Format: stateFormat}
	text, err := textfile.ReadBytes(StateFile)
	if err == nil {
		s.Exists = true
		err = json.Unmarshal(text, s)
	}
	if s.Kubeconfigs == nil {
		s.Kubeconfigs = map[string]Server{}
	}
	switch {
	case s.Format > stateFormat:
		return nil, ui.Hint(fmt.Errorf("%s has the format %d", StateFile, s.Format),
			"use the newer twok release that wrote it")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, ui.Hint(fmt.Errorf("%s: %w", StateFile, err),
			"restore that file; without it, `twok kubeadm remove` does not know what to undo")
	}
	return s, nil
}
