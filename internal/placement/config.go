package placement

import (
	"errors"
	"fmt"
	"net/url"
	"time"

	"twok/internal/agent"
	"twok/internal/etcdapi"
)

// Config is that of one service.
type Config struct {
	Settings
	Mode               agent.Mode // it sets Settings.Observe
	ClientURL, PeerURL string     // of the local member
	MetricsPort        int        // of every member, if /metrics is not at the client port
	Dialer             *etcdapi.Dialer
	Timeout            time.Duration // of each question to a member, or more between distant sites

	// User logs in with Password, which is called for each login. Empty: etcd has no
	// authentication, or goes by the client certificate.
	User     string
	Password func() (string, error)
}

// Defaults has the default of each time, and the mode.
func Defaults() Config {
	return Config{Mode: agent.Enforce, Timeout: time.Second, Settings: Settings{
		Hold: 500 * time.Millisecond, Interval: 500 * time.Millisecond, ReturnAfter: 5 * time.Minute,
	}}
}

// Validate names each setting that is wrong by its flag.
func (c Config) Validate() error {
	errs := []error{validURL("client-url", c.ClientURL), validURL("peer-url", c.PeerURL)}
	if _, err := agent.ParseMode(string(c.Mode)); err != nil {
		errs = append(errs, fmt.Errorf("--mode: %w", err))
	}
	for _, t := range []struct {
		flag            string
		value, min, max time.Duration
	}{
		{"hold", c.Hold, 100 * time.Millisecond, maxHold},
		{"interval", c.Interval, soon, 10 * time.Second},
		{"timeout", c.Timeout, 100 * time.Millisecond, 5 * time.Second},
		{"return-after", c.ReturnAfter, time.Second, 7 * 24 * time.Hour},
	} {
		if t.value < t.min || t.value > t.max {
			errs = append(errs, fmt.Errorf("--%s is %v: give %v to %v", t.flag, t.value, t.min, t.max))
		}
	}
	if c.MetricsPort < 0 || c.MetricsPort > 65535 {
		errs = append(errs, fmt.Errorf("--metrics-port is %d: give 0 to 65535", c.MetricsPort))
	}
	if (c.User == "") != (c.Password == nil) {
		errs = append(errs, errors.New("--user and --password-file belong together"))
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
