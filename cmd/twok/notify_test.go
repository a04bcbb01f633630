package main

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"twok/testing/lab"
)

func TestNotifyKeepsTheURLSecret(t *testing.T) {
	hook := lab.NewWebhook(t, nil)
	files := map[string]string{"url": hook.URL, "wrong": hook.URL + "x"}
	for line, want := range map[string]int{
		"notify test --notify-url-file url --json":                  0,
		"notify test --notify-url-file wrong":                       1,
		"notify test":                                               2,
		"notify test URL":                                           2,
		"notify test --notify-url URL":                              2,
		"agent --notify-url=URL":                                    2,
		"agent --heartbeat-url-file URL":                            2,
		"agent --notify-url-file a.invalid/" + lab.WebhookSecret:    2,
		"agent --notify-url-file 192.0.2.1:80/" + lab.WebhookSecret: 2,
		"notify test --heartbeat-url-file url":                      0,
		"service install agent --print --notify-url-file URL":       2,
		"kubeadm install --print --notify-url-file URL":             2,
	} {
		out, code := program(t, files, nil, strings.Fields(strings.Replace(line, "URL", hook.URL, 1))...)
		if code != want || strings.Contains(out, lab.WebhookSecret) {
			t.Errorf("%s: exit %d, want %d:\n%s", line, code, want, out)
		}
	}
	hook.Await(t, "test", "")
	if hook.Heartbeats.Load() != 1 {
		t.Error("the heartbeat URL was not called once")
	}
}

func TestNotifyPrintsAFailureAsJSON(t *testing.T) {
	files := map[string]string{"wrong": lab.NewWebhook(t, nil).URL + "x"}
	out, code := program(t, files, nil, "notify", "test", "--notify-url-file", "wrong", "--json")
	if code != 1 || !strings.Contains(out, `"error": "the webhook of wrong: `) || strings.Contains(out, lab.WebhookSecret) {
		t.Errorf("exit %d:\n%s", code, out)
	}
}

// The test's proxy leads to the test's server, whatever host it is asked for.
func TestNotifyTakesTheInstalledProxy(t *testing.T) {
	hook := &lab.Webhook{}
	ca := lab.NewCA("chat")
	server := httptest.NewUnstartedServer(hook)
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{ca.Issue("chat", lab.ValidAt("chat.invalid")).Certificate}}
	server.StartTLS()
	defer server.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		to, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			return
		}
		defer to.Close()
		from, _, _ := http.NewResponseController(w).Hijack()
		defer from.Close()
		io.WriteString(from, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(to, from)
		io.Copy(from, to)
	}))
	defer proxy.Close()
	roots, _ := ca.Files(t)
	out, code := program(t, map[string]string{"url": "https://chat.invalid/" + lab.WebhookSecret,
		"env": "TWOK_NOTIFY_URL_FILE=url\nHTTPS_PROXY=" + proxy.URL},
		[]string{"SSL_CERT_FILE=" + roots}, "notify", "test", "--settings-file", "env")
	if code != 0 || len(hook.Unread()) != 1 {
		t.Errorf("exit %d: %s", code, out)
	}
}
