package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/observe"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// Config is an agent's configuration. Default fills what is zero, Validate says what is wrong.
//
// The settings of `twok agent` are bound to Given, ArbiterName, Former, Mode and the fields from
// HandOver to HoldDown. [Daemon] works out the others from those, and from etcd's settings.
type Config struct {
	Given etcdsettings.Access // what is not given here is taken from etcd

	DataDir   string // etcd's data directory
	ClientURL string // the local etcd's client port
	PeerURL   string // the local etcd's peer port

	Arbiter     arbiter.Register
	ArbiterName string        // for status and log
	Insecure    bool          // the arbiter's secret may cross the network without TLS
	Former      stores.Former // has a record to retire
	// Scratch opens an independent client of the probe's register, whose name is the record's name
	// plus the suffix. Nil: the store is trusted without a probe.
	Scratch func(suffix string) (arbiter.Register, error)
	// Circular returns stores.ErrCircular if the store of such a register depends on the guarded pair.
	// Any other error means that the answer is not known. Nil: the question is not asked.
	Circular func(ctx context.Context, scratch arbiter.Register, g stores.Guarded) error
	// ArbiterHost is the host name or address of the store, for a warning; empty: none.
	ArbiterHost string
	Etcd        etcdprocess.Etcd
	Dialer      *etcdapi.Dialer // nil: plain text
	Mode        daemon.Mode     // enforce

	HandOver   bool // a supervised member hands over before it stops (P24)
	StopOnLoss bool // the loser keeps its etcd stopped until it rejoins (P25)
	Live       bool // a takeover leaves etcd running where it can (P30)
	Weight     int  // the member with the higher one gets the leadership (P32)
	// AnnouncedStarts says that etcd's unit runs twok announce-start before each start (P27).
	AnnouncedStarts bool
	// ContainerRuntime is the endpoint at which the kubelet's back-off for etcd is ended; empty: none.
	ContainerRuntime string
	// PrivateVariables names the variables that a supervised etcd does not get; nil: not given.
	PrivateVariables *string
	TraceFile        string // becomes Trace

	NotifyURLFile        string        // empty: no notifications
	NotifyAfter          time.Duration // from a loss of protection until its notification; 1 min
	HeartbeatURLFile     string        // empty: no heartbeat
	HeartbeatURLInterval time.Duration // 1 min

	Backup keeper.Settings

	ClaimAfter time.Duration // from the last contact with the other member until a claim; 20 s
	// HeadStart is added to ClaimAfter for everyone but the former leader, or the older etcd; 0.5 s,
	// less with a short ClaimAfter.
	HeadStart  time.Duration
	Election   time.Duration // etcd's election timeout; 1 s
	Tick       time.Duration // between two polls; ClaimAfter/100 within 10 and 100 ms
	RecordIdle time.Duration // between two reads of the record in a whole pair; 1 min
	// RecordAlone is the same of a survivor that leads alone; 5 s, or RecordIdle if that is less.
	RecordAlone   time.Duration
	RecordBusy    time.Duration // the same otherwise; 1 s, less with a short ClaimAfter
	TokenInterval time.Duration // between the leader's token renewals, if etcd was written (P5); 1 min
	// AllowStartAfter is how long a survivor's etcd waits for a silent arbiter (P38); zero: for ever.
	AllowStartAfter time.Duration
	MinRun          time.Duration // etcd runs at least this long between two stops; 30 s
	ReturnAfter     time.Duration // that the pair is whole before a transfer by weight; 5 min
	HoldDown        time.Duration // before promotion, at the 4th loss in 10 min; 5 s, negative: none

	// SharedVariables are those of the agent's environment that a supervised etcd gets too, although
	// they may be meant for the arbiter. It is for the checks.
	SharedVariables []string

	Inherited  etcdsettings.Inherited // what was taken from etcd, for the checks
	EtcdToSave *etcdsettings.Etcd     // etcd's settings, for the state file; nil: none
	Warnings   []etcdsettings.Problem // about the settings that were given, for the checks

	HealthListen string // where the health endpoint listens, for the checks; empty: none

	// OnIdle is called when the agent becomes idle beside a whole pair, and when that ends.
	OnIdle func(idle bool)

	// Progress is called with what the checks inspect next.
	Progress func(what string)

	Trace  io.Writer // one JSON line a decision; nil: none
	Logger *zap.Logger

	client *clientv3.Client // of the local etcd, for /readyz and the report; see connect
}

// Defaults has the default of each setting that does not depend on another one.
func Defaults() Config {
	return Config{
		Mode: daemon.Enforce, StopOnLoss: true, ClaimAfter: 20 * time.Second, RecordIdle: time.Minute,
		TokenInterval: time.Minute, MinRun: 30 * time.Second, HoldDown: 5 * time.Second,
		ReturnAfter: 5 * time.Minute, NotifyAfter: time.Minute, HeartbeatURLInterval: time.Minute,
		Backup: keeper.Defaults(),
	}
}

// connect completes and checks a configuration, and prepares its client. It dials nothing yet.
func (c Config) connect() (*Config, error) {
	c = c.Default()
	if err := c.Validate(); err != nil {
		return nil, ui.WithCode(err, ui.ExitUsage)
	}
	client, err := c.Dialer.Client(c.ClientURL)
	c.client = client
	return &c, err
}

// Default returns c with everything set that has a default.
func (c Config) Default() Config {
	if c.OnIdle == nil {
		c.OnIdle = func(bool) {}
	}
	if c.Progress == nil {
		c.Progress = func(string) {}
	}
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.ClaimAfter, Defaults().ClaimAfter)
	def(&c.Election, time.Second)
	def(&c.Tick, min(max(c.ClaimAfter/100, 10*time.Millisecond), 100*time.Millisecond))
	def(&c.HeadStart, min(200*time.Millisecond+3*c.Tick, c.ClaimAfter/4))
	def(&c.RecordIdle, Defaults().RecordIdle)
	def(&c.RecordAlone, min(5*time.Second, c.RecordIdle))
	def(&c.RecordBusy, min(max(c.ClaimAfter/4, 100*time.Millisecond), time.Second))
	def(&c.TokenInterval, Defaults().TokenInterval)
	def(&c.MinRun, Defaults().MinRun)
	def(&c.ReturnAfter, Defaults().ReturnAfter)
	def(&c.HoldDown, Defaults().HoldDown)
	def(&c.NotifyAfter, Defaults().NotifyAfter)
	def(&c.HeartbeatURLInterval, Defaults().HeartbeatURLInterval)
	if c.Mode == "" {
		c.Mode = daemon.Enforce
	}
	if c.Dialer == nil {
		c.Dialer = &etcdapi.Dialer{}
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	return c
}

// minClaimAfter leaves time for a probe and a read to fail. It is less with an etcd whose election
// timeout is less.
const minClaimAfter = 500 * time.Millisecond

// Validate checks a configuration after Default. It touches nothing.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DataDir == "" {
		bad("no data directory: set --data-dir to etcd's data directory")
	}
	for name, u := range map[string]string{"client URL": c.ClientURL, "peer URL": c.PeerURL} {
		p, err := url.Parse(u)
		if err != nil || p.Host == "" || (p.Scheme != "http" && p.Scheme != "https") {
			bad("the %s %q is not http://HOST:PORT or https://HOST:PORT", name, u)
		}
	}
	if c.Arbiter == nil {
		bad("no arbiter")
	}
	if c.Etcd == nil {
		bad("no etcd")
	}
	if least := min(minClaimAfter, c.Election); c.ClaimAfter < least {
		bad("claim-after is %v: it must be at least %v, because the agent needs that long to detect a "+
			"lost site", c.ClaimAfter, least)
	}
	if c.HeadStart < 0 || c.HeadStart > c.ClaimAfter {
		bad("head-start is %v: it must be between 0 and claim-after (%v)", c.HeadStart, c.ClaimAfter)
	}
	if c.Tick < time.Millisecond || c.Tick > c.ClaimAfter/4 {
		bad("tick is %v: it must be between 1ms and a quarter of claim-after", c.Tick)
	}
	if c.Backup.URL != "" && c.Backup.Keep < 1 {
		bad("backup-keep is %d: it must be at least 1", c.Backup.Keep)
	}
	positive := map[string]time.Duration{
		"record interval": c.RecordIdle, "token interval": c.TokenInterval, "min-run": c.MinRun,
	}
	for name, d := range positive {
		if d <= 0 {
			bad("%s is %v: it must be positive", name, d)
		}
	}
	return errors.Join(errs...)
}

// kubeletMaxBackoff is how long a kubelet waits at most before it starts a container again.
const kubeletMaxBackoff = 5 * time.Minute

// Params turns durations into the core's ticks.
func (c Config) Params() failover.Params {
	ticks := func(d time.Duration) uint32 { return uint32(max(1, (d+c.Tick-1)/c.Tick)) }
	giveBack := max(3*c.ClaimAfter, 10*time.Second)
	if c.Etcd != nil && c.Etcd.Process().Mode == etcdprocess.ModeSignal {
		giveBack += kubeletMaxBackoff
	}
	p := failover.Params{
		ClaimAfter: ticks(c.ClaimAfter), HeadStart: uint32((c.HeadStart + c.Tick - 1) / c.Tick),
		ElectionTimeout: ticks(c.Election),
		// After a cut of 2 s, TCP sends again at 3 s, and an election takes up to 2 s.
		HealTime:   ticks(5 * min(c.Election, time.Second)),
		RecordIdle: ticks(c.RecordIdle), RecordAlone: ticks(c.RecordAlone),
		RecordBusy:      ticks(c.RecordBusy),
		ListInterval:    ticks(min(max(c.ClaimAfter/20, 50*time.Millisecond), 250*time.Millisecond)),
		ConfirmInterval: ticks(time.Minute), TokenRenewAfter: ticks(c.TokenInterval), TokenMinEntries: 16,
		TokenMaxSegments: 2,
		GiveBackAfter:    ticks(giveBack), MinRun: ticks(c.MinRun), MaxRun: ticks(10 * time.Minute),
		HoldMax: ticks(5 * time.Minute), HoldWindow: ticks(10 * time.Minute), StopOnLoss: c.StopOnLoss,
		FlapThreshold: 3, RetryFor: ticks(arbiterTimeout), ReturnAfter: ticks(c.ReturnAfter),
		// In the mode observe a claim must end at its first step, the stop that is withheld. A live claim
		// would come as far as its swap, which the core remembers as possibly applied.
		Live: c.Live && c.Mode != daemon.Observe,
	}
	if c.HoldDown > 0 {
		p.HoldFirst = ticks(c.HoldDown)
	}
	return p
}

func (c Config) walDir() string { return member.WALPath(c.DataDir) }

// The timeouts of calls to another site. They leave room for a new connection with TLS, several
// round trips of 200 ms, and lost packets. A claim does not wait for them: see readHedged and
// callCanceler.
const (
	arbiterTimeout = 5 * time.Second
	memberTimeout  = observe.MemberTimeout
)

// stopTimeout bounds stopping etcd and taking the locks; after SIGKILL only a
// disk that hangs takes longer.
const stopTimeout = 15 * time.Second
