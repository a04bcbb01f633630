package stores

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

func onEach(t *testing.T, test func(*testing.T, *emulator)) {
	for name, start := range map[string]func(*testing.T) *emulator{"SAS": azureWithSAS, "key": azureWithKey, "google": google} {
		t.Run(name, func(t *testing.T) { test(t, start(t)) })
	}
}

// twok runs a command with one variable, and insists on its exit code and on words.
func twok(t *testing.T, variable string, code int, words string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), lab.Twok(t), args...)
	cmd.Env = []string{variable}
	b, err := cmd.CombinedOutput()
	out := string(b)
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(out, words) || strings.Contains(out, "sig=") {
		t.Fatalf("twok %s: %v, want exit code %d, %q and no signature:\n%s", args, err, code, words, out)
	}
	return out
}

// The suite needs hundreds of writes that meet, so it runs without the limit, and on the names of
// scratch registers, which are not paced.
func TestCloudConformance(t *testing.T) {
	onEach(t, func(t *testing.T, e *emulator) {
		e.limited.Store(false)
		n := 0
		arbitertest.Run(t, func(*testing.T) arbitertest.Fixture {
			n++
			name := fmt.Sprintf("suite/a%%20b%%2B%%C3%%A4.probe.%d", n)
			return arbitertest.Fixture{Addr: e.addr,
				Open:      func() (arbiter.Register, error) { return open(e.url(name), e.file) },
				OpenVia:   func(via string) (arbiter.Register, error) { return open(fmt.Sprintf(e.form, name, via), e.file) },
				Forbidden: func() (arbiter.Register, error) { return open(e.url(name), e.wrong) },
				Put:       func(value []byte) error { return e.put(name, value) },
			}
		})
	})
}

func TestCloudProbe(t *testing.T) {
	onEach(t, func(t *testing.T, e *emulator) {
		out := twok(t, credentialsFile+"="+e.file, 0, "10 with one winner", "arbiter", "probe", e.url("pair"))
		if strings.Contains(out, "old versions") || !strings.Contains(out, "durability") {
			t.Error(out)
		}
		if strings.HasPrefix(e.form, "azblob:") { // Azurite reports Azure's default redundancy
			unvouched := strings.Replace(e.url("pair"), "consistent=true&", "", 1)
			twok(t, credentialsFile+"="+e.file, 25, "Standard_RAGRS", "arbiter", "probe", unvouched)
		}
		twok(t, credentialsFile+"="+e.wrong, 20, "refused access", "arbiter", "probe", e.url("pair"))
	})
}

func TestCloudAzureMistakes(t *testing.T) {
	record := azureWithSAS(t).url("pair")
	const variable = "AZURE_STORAGE_SAS_TOKEN="
	twok(t, variable+containerSAS(t, "r", year), 20, "read and write", "arbiter", "probe", record)
	twok(t, variable+containerSAS(t, "rw", -time.Hour), 20, "the SAS expired", "arbiter", "probe", record)
	twok(t, variable+containerSAS(t, "rw", time.Hour), 0, "the SAS is valid until", "arbiter", "probe", record)
	twok(t, "AZURE_STORAGE_KEY="+lab.AzureKey, 22, "create the container",
		"arbiter", "probe", strings.Replace(record, "arbiter", "missing", 1))
}

func TestCloudGoogleVersions(t *testing.T) {
	e := google(t)
	twok(t, "GOOGLE_APPLICATION_CREDENTIALS="+e.file, 0, "keeps old versions",
		"arbiter", "probe", "--rounds", "1", strings.Replace(e.url("pair"), "arbiter", "versioned", 1))
}

// A write right after one's own, or after another client's, is not refused.
func TestCloudGoogleWritesInARow(t *testing.T) {
	e := google(t)
	for range 2 {
		r, err := open(e.url("pair"), e.file)
		must(t, err)
		for range 2 {
			_, v, err := r.Read(t.Context())
			must(t, err)
			must(t, r.CompareAndSwap(t.Context(), v, []byte("x")))
		}
	}
}

func (e *emulator) pair(t *testing.T) *lab.Pair {
	r, err := open(e.url("pair"), e.file)
	must(t, err)
	return lab.StartPair(t, "3.7", func(c *lab.Config) {
		c.Arbiter, c.Register, c.CutArbiter, c.Mode = e.url("pair"), r, false, lab.External
		c.AgentEnv = []string{credentialsFile + "=" + e.file}
	})
}

func TestCloudFailover(t *testing.T) {
	onEach(t, func(t *testing.T, e *emulator) {
		p := e.pair(t)
		for _, command := range []string{"pause", "resume"} {
			e.refuse.Store(1)
			twok(t, credentialsFile+"="+e.file, 0, "", command, "--arbiter", e.url("pair"))
		}
		before := p.WaitForWhole()
		p.Write()
		p.CutLink()
		e.refuse.Store(1) // as if the claim came right after another write
		p.WaitForWrite("by the survivor")
		p.HealLink()
		if after := p.WaitForWhole(); after.Generation <= before.Generation {
			t.Errorf("nobody has claimed: %+v", after)
		}
		p.Audit()
	})
}

// A running agent warns of a SAS that expires soon, until its file has a new one.
func TestCloudSASIsReplaced(t *testing.T) {
	e := azureWithSAS(t)
	e.file = fileWith(t, containerSAS(t, "rw", time.Hour))
	p := e.pair(t)
	waitFor := func(warned bool) {
		for ctx := p.WaitContext(); ; time.Sleep(200 * time.Millisecond) {
			must(t, ctx.Err())
			resp, err := http.Get(p.Site("a").HealthURL)
			must(t, err)
			body, err := io.ReadAll(resp.Body)
			must(t, errors.Join(err, resp.Body.Close()))
			if strings.Contains(string(body), "the SAS is valid until") == warned {
				return
			}
		}
	}
	waitFor(true)
	must(t, lab.Replace(e.file, []byte(containerSAS(t, "rw", year))))
	waitFor(false)
}
