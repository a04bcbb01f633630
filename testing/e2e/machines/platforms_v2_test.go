package machines

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/testing/lab"
)

// proxyPort is that of docs/patroni.md. Here the proxy listens on the machine's address, because
// the client runs outside.
const proxyPort = ":23790"

func (w *platform) installProxy() {
	for _, m := range w.members() {
		m.Says(m.expand("twok service install proxy --listen {ip}"+proxyPort+
			" --servers http://{a}:2379,http://{b}:2379"), 0)
	}
	w.proxied = true
}

func (w *platform) removeProxy() {
	w.proxied = false
	for _, m := range w.members() {
		m.Says("twok service remove proxy --purge", 0)
	}
}

// writeV2 writes one more key with a TTL, at whichever site takes it.
func (w *platform) writeV2() {
	w.Helper()
	key := fmt.Sprint("key-", len(w.v2Keys))
	put := func(ctx context.Context, m *machine) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if w.proxied {
			return lab.PutV2(ctx, m.expand("http://{ip}"+proxyPort), key)
		}
		return lab.PutV2(ctx, m.clientURL(), key)
	}
	w.a.retry("a v2 write", func(ctx context.Context) error {
		var errs error
		for _, m := range w.members() {
			err := put(ctx, m)
			if err == nil {
				return nil
			}
			errs = errors.Join(errs, err)
		}
		return errs
	})
	w.v2Keys = append(w.v2Keys, key)
}

func (w *platform) auditV2() {
	w.Helper()
	for _, m := range w.members() {
		m.retry("has each v2 key", func(ctx context.Context) error {
			return lab.CheckV2(ctx, m.clientURL(), w.v2Keys)
		})
	}
}
