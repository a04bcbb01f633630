package install

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"twok/internal/daemon"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// wait returns the state of the service once it works.
func (in *installation) wait(ctx context.Context) (string, error) {
	if in.options.Wait == 0 {
		return "started, without waiting for readiness", nil
	}
	ready := in.service.ready
	if ready == nil {
		ready = readyz
	}
	ctx, cancel := context.WithTimeout(ctx, in.options.Wait)
	defer cancel()
	state, err := systemd.Wait(ctx, in.Name, in.options.Log,
		func(ctx context.Context) (string, bool) { return ready(ctx, in) })
	return state, ui.Hint(err, fmt.Sprintf("it stays installed: see `journalctl -u %s`, "+
		"or undo it with `twok service remove %s`", in.Name, in.service.Name))
}

// readyz is the state of a service that has the routes of package daemon.
func readyz(ctx context.Context, in *installation) (string, bool) {
	listen := in.get("health-listen")
	status, body, err := getLocal(ctx, listen, "/readyz")
	switch {
	case err != nil:
		return "a response from " + listen, false
	case status != http.StatusOK:
		return "/readyz, which reports: " + ui.Printable(strings.TrimSpace(string(body))), false
	}
	return "ready", true
}

// getLocal asks a service of this machine at the address where it listens.
func getLocal(ctx context.Context, listen, route string) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return daemon.Ask(ctx, dialable(listen), route)
}

// dialable replaces "every address" by loopback.
func dialable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return "127.0.0.1:" + port
	}
	return listen
}
