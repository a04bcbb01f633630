package daemon

import (
	"context"
	"errors"
	"io"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/daemon/setting"
)

// Daemon is a long-running command with the configuration C and the status S. Its other methods are
// called while Run runs.
type Daemon[C any, S Status[S]] interface {
	// Run works until ctx ends. An error ends the command.
	Run(ctx context.Context) error
	// Reload puts a configuration in force. After an error the old one stays. An error that wraps
	// ErrBusy makes the reload pending, and any other refuses it.
	Reload(ctx context.Context, cfg C) error
	// Status is for /health and the gauges.
	Status() S
	// Live is for /livez. It fails if the command itself hangs.
	Live() error
	// Ready is for /readyz. It fails if the command cannot serve now.
	Ready(ctx context.Context) error
	// Collectors are the counters and histograms of /metrics.
	Collectors() []prometheus.Collector
}

// Follower is a Daemon that completes its configuration from a source of its own, such as etcd's
// flags.
type Follower interface {
	// AwaitChange returns when that source has changed, or when ctx ends. Reload is then called.
	AwaitChange(ctx context.Context)
}

// ErrBusy says that a daemon cannot take a configuration now. It is offered again each second.
var ErrBusy = errors.New("the new settings have to wait")

// Status is the JSON of /health. S is the type itself.
type Status[S any] interface {
	// Healthy says whether /health is 200.
	Healthy() bool
	// Gauges reports the metrics that follow from the status.
	Gauges(Gauge)
	// WithReload returns a copy that shows the state of the last reload.
	WithReload(Reload) S
}

// Report is the result of --check. With --json it is printed as JSON.
type Report interface {
	// Show prints it for people.
	Show(io.Writer) error
	// Err is the command's error, or nil if all is well.
	Err() error
}

// Process is what the frame gives a command beside its configuration.
type Process struct {
	Log            *zap.Logger
	Stdout, Stderr io.Writer
	Args           []string // those after the flags
	HealthListen   string
	JSON           bool // a program reads the result, so there is nobody to show progress to
}

// Mode is how much a command may do.
type Mode string

// The modes.
const (
	Enforce Mode = "enforce" // it does what it decides
	Observe Mode = "observe" // it decides the same, and only says what it would do
	Off     Mode = "off"     // it decides nothing
)

// ModeSetting declares --mode with all three modes.
func ModeSetting(p *Mode) *setting.Setting {
	return setting.Choice(p, "mode",
		"off, observe (log what would be done, and change nothing) or enforce", Off, Observe, Enforce)
}
