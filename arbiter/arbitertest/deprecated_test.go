package arbitertest

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

func TestDeprecatedSetReachable(t *testing.T) {
	c := NewMemory().Client()
	for _, on := range []bool{false, true} {
		c.SetReachable(on)
		if _, _, err := c.Read(t.Context()); errors.Is(err, arbiter.ErrUnavailable) == on {
			t.Errorf("reachable %t: %v", on, err)
		}
	}
}

func TestDeprecatedWebServer(t *testing.T) {
	ca, dir := lab.NewCA("test"), t.TempDir()
	cert, key := ca.PEM()
	for name, data := range map[string][]byte{"cert.pem": cert, "key.pem": key} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := StartLighttpd(t, dir, nil)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(), DisableKeepAlives: true}}
	url := "https://" + WebUser + ":" + WebPassword + "@" + s.Addr + "/pair"
	s.Kill()
	if resp, err := client.Get(url); err == nil {
		t.Fatalf("killed, and it answers %s", resp.Status)
	}
	s.Start(t)
	resp, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNotFound {
		t.Errorf("a value that is not there: %s", resp.Status)
	}
}
