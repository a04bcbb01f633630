package install

import (
	"maps"
	"slices"
	"testing"

	"twok/internal/pair/clientport"
)

func TestShareOfInstalledSettings(t *testing.T) {
	const (
		ours = "https://arbiter:7379/pair"
		own  = "https://127.0.0.1:2379"
		s3   = "s3://bucket/pair?endpoint=https://s3.example&region=x"
	)
	all := share{pair: true, credentials: true}
	elsewhere := &clientport.Config{URLs: []string{"https://other:2379"}}
	for name, c := range map[string]struct {
		target    Target
		installed string
		want      share
	}{
		"no flag":               {Target{}, ours, all},
		"nothing is installed":  {Target{}, "", share{}},
		"the same arbiter":      {Target{Arbiter: ours}, ours, all},
		"the own member":        {Target{Members: &clientport.Config{URLs: []string{own}}}, ours, all},
		"status of another one": {Target{Members: elsewhere, ArbiterOptional: true}, ours, share{}},
		"a claim with members":  {Target{Members: elsewhere}, ours, share{}},
		"lost-writes":           {Target{Members: elsewhere, AnyMembers: true}, ours, all},
		"another record": {Target{Arbiter: ours + "2"}, ours,
			share{credentials: true, client: true}},
		"another pair": {Target{Arbiter: ours + "2", Members: elsewhere}, ours,
			share{credentials: true}},
		"another host":     {Target{Arbiter: "https://b:7379/pair"}, ours, share{client: true}},
		"another port":     {Target{Arbiter: "https://arbiter/pair"}, ours, share{client: true}},
		"plain text":       {Target{Arbiter: "http://arbiter:7379/pair"}, ours, share{client: true}},
		"from another one": {Target{OldArbiter: "https://b:7379/pair"}, ours, share{pair: true}},
		"another key": {Target{Arbiter: "s3://bucket/new?region=x&endpoint=https://s3.example"}, s3,
			share{credentials: true, client: true}},
		"another endpoint":  {Target{Arbiter: "s3://bucket/pair?region=x"}, s3, share{client: true}},
		"another ConfigMap": {Target{Arbiter: "configmap://n/b"}, "configmap://n/a", share{client: true}},
	} {
		if got := shareOf(c.target, c.installed, own); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCredentialsOfTheEnvironmentWin(t *testing.T) {
	installed := map[string]string{"TWOK_ARBITER": "x", "TWOK_ARBITER_TOKEN_FILE": "x", "PATH": "x",
		"TWOK_ARBITER_CA_FILE": "x", "AWS_ACCESS_KEY_ID": "x", "AWS_REGION": "x", "HTTPS_PROXY": "x"}
	all := []string{"AWS_ACCESS_KEY_ID", "AWS_REGION", "HTTPS_PROXY", "TWOK_ARBITER_CA_FILE",
		"TWOK_ARBITER_TOKEN_FILE"}
	for given, replaced := range map[string]string{
		"AWS_PAGER=less": "", "TWOK_ARBITER_USER=": "", "TWOK_ARBITER_USER=me": "TWOK_ARBITER_TOKEN_FILE",
		"AWS_PROFILE=me": "AWS_ACCESS_KEY_ID", "AWS_ENDPOINT_URL_S3=http://x": "AWS_ACCESS_KEY_ID",
		"https_proxy=x": "HTTPS_PROXY", "TWOK_ARBITER_CA_FILE=y": "TWOK_ARBITER_CA_FILE",
	} {
		want := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == replaced })
		got := slices.Sorted(maps.Keys(credentialsFrom(installed, []string{given})))
		if !slices.Equal(got, want) {
			t.Errorf("with %s: %q, want %q", given, got, want)
		}
	}
}
