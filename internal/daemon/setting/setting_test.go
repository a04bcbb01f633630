package setting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
)

type config struct {
	Name  string
	Wait  time.Duration
	On    bool
	Hosts []string
}

// load returns the configuration after flags, variables such as "WAIT=1s", and files.
func load(args, variables []string, files map[string]string) (config, error) {
	cfg := config{Name: "default", Wait: time.Minute}
	set := Set{
		Text(&cfg.Name, "name", "").Once("one list, with commas"),
		Duration(&cfg.Wait, "wait", "").Positive(),
		Bool(&cfg.On, "on", ""),
		List(&cfg.Hosts, "hosts", "").Alias("host").Normalize(EtcdURLs),
	}
	for _, s := range set {
		s.Variables = []string{strings.ToUpper(s.Name)}
	}
	lookup := func(name string) (string, bool) {
		for _, v := range variables {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value, true
			}
		}
		return "", false
	}
	app := cli.App{Flags: set.Flags(), Action: func(*cli.Context) error {
		if err := set.Load(lookup); err != nil {
			return err
		}
		return set.OfferFiles(files)
	}}
	err := app.Run(append([]string{"twok"}, args...))
	return cfg, err
}

func TestSources(t *testing.T) {
	for _, c := range []struct {
		name            string
		args, variables []string
		files           map[string]string
		want            string // the configuration, or the error
	}{
		{name: "defaults", want: "{default 1m0s false []}"},
		{name: "a flag wins over a variable, and that over a file",
			args: []string{"--name", "flag"}, variables: []string{"NAME=variable", "WAIT=2 days"},
			files: map[string]string{"name": "file", "wait": "1s", "on": "Yes"},
			want:  "{flag 48h0m0s true []}"},
		{name: "an empty variable removes a text, and no number",
			variables: []string{"NAME=", "WAIT=", "ON="}, want: "{ 1m0s false []}"},
		{name: "a flag's text stays as it is", args: []string{"--name", `"x"`}, want: `{"x" 1m0s false []}`},
		{name: "a variable loses its quotes and its CR", variables: []string{"NAME=\"x\"\r"},
			want: "{x 1m0s false []}"},
		{name: "a list adds up under an alias, without a password",
			args: []string{"--host", "HTTP://u:secret@a/", "--host", "b c"}, variables: []string{"HOSTS=d"},
			want: "{default 1m0s false [http://a b c]}"},
		{name: "twice", args: []string{"--name", "a", "--name", "b"},
			want: "--name is given twice: pass one list, with commas"},
		{name: "the error names the variable", variables: []string{"ON=perhaps"},
			want: `ON is "perhaps": expected true or false`},
		{name: "the error names the file", files: map[string]string{"wait": "5"},
			want: `the setting wait is "5": it needs a unit, such as 20s`},
		{name: "zero", args: []string{"--wait", "0s"}, want: "--wait is 0s: it must be positive"},
		{name: "too long a value", files: map[string]string{"name": strings.Repeat("x", 1<<20)},
			want: "the setting name is longer than 64 KiB, the limit for a value"},
		{name: "a long value", variables: []string{"ON=" + strings.Repeat("x", 1<<10)},
			want: `ON is "` + strings.Repeat("x", 100) + `…": expected true or false`},
	} {
		cfg, err := load(c.args, c.variables, c.files)
		got := fmt.Sprint(cfg)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %.300s, want %s", c.name, got, c.want)
		}
	}
}

func TestEmptyWord(t *testing.T) {
	empty := func(string) (string, bool) { return "", true }
	mode := "enforce"
	s := Choice(&mode, "mode", "", "observe", "enforce")
	s.Variables = []string{"MODE"}
	if err := (Set{s}).Load(empty); err == nil {
		t.Error("an empty variable means the default")
	}
	if err := (Set{s.Removable()}).Load(empty); err != nil || !s.IsSet() || s.Text() != "" {
		t.Errorf("to be removed: %q, %v", s.Text(), err)
	}
}
