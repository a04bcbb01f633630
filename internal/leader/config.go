package leader

import (
	"errors"
	"fmt"
	"net/url"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/ui"
)

// Config holds the settings of `twok leader`.
type Config struct {
	DecisionSettings
	Mode    daemon.Mode
	Given   etcdsettings.Access // what is not given here is taken from the local etcd
	Timeout time.Duration       // of each request to a member, or more between distant sites

	// complete derives the fields below, and DecisionSettings.Observe, so bind no flag to them. The
	// flags for the URLs and the metrics port are bound to Given.
	ClientURL, PeerURL string // of the local member
	MetricsPort        int    // of every member, if /metrics is not at the client port
	Dialer             *etcdapi.Dialer
}

// complete adds what was taken from etcd, checks the settings, and loads the credentials.
func (c Config) complete(inherited etcdsettings.Inherited, log *zap.Logger) (Config, error) {
	access := inherited.Complete(c.Given)
	c.ClientURL = access.Client.URL
	c.PeerURL = access.Peer.URL
	c.MetricsPort = access.MetricsPort
	c.Observe = c.Mode != daemon.Enforce
	if err := c.Validate(); err != nil {
		return c, ui.WithCode(err, ui.ExitUsage)
	}
	dialer, err := access.Dialer(func(err error) {
		log.Warn("failed to reload the certificates", zap.Error(err))
	})
	c.Dialer = dialer
	return c, err
}

// Defaults has the default of each time, and the mode.
func Defaults() Config {
	return Config{Mode: daemon.Enforce, Timeout: time.Second, DecisionSettings: DecisionSettings{
		Hold: 500 * time.Millisecond, Interval: 500 * time.Millisecond, ReturnAfter: 5 * time.Minute,
	}}
}

// Validate names each setting that is wrong by its flag.
func (c Config) Validate() error {
	errs := []error{validURL("client-url", c.ClientURL), validURL("peer-url", c.PeerURL)}
	for _, t := range []struct {
		flag            string
		value, min, max time.Duration
	}{
		{"hold", c.Hold, 100 * time.Millisecond, maxHold},
		{"interval", c.Interval, minPollInterval, 10 * time.Second},
		{"timeout", c.Timeout, 100 * time.Millisecond, 5 * time.Second},
		{"return-after", c.ReturnAfter, time.Second, 7 * 24 * time.Hour},
	} {
		if t.value < t.min || t.value > t.max {
			errs = append(errs, fmt.Errorf("--%s is %v: it must be %v to %v", t.flag, t.value, t.min, t.max))
		}
	}
	if c.MetricsPort < 0 || c.MetricsPort > 65535 {
		errs = append(errs, fmt.Errorf("--metrics-port is %d: it must be 0 to 65535", c.MetricsPort))
	}
	return errors.Join(errs...)
}

// validURL does not repeat the text, which may hold a password.
func validURL(flag, text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil ||
		u.Hostname() == "" || u.Port() == "" || u.Path != "" && u.Path != "/" {
		return fmt.Errorf("--%s must be one URL: http://HOST:PORT or https://HOST:PORT", flag)
	}
	return nil
}
