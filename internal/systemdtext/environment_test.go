package systemdtext

import (
	"slices"
	"testing"
)

func TestStatements(t *testing.T) {
	got := slices.Collect(Statements(" # A=1\r\nB = 'x\ny' \nexport C=a\\\nb\nD=\"open\nE=1"))
	want := []Statement{
		{Line: 1, Text: "# A=1"},
		{Line: 2, Name: "B", Value: "x\ny", Text: "'x\ny'"},
		{Line: 4, Name: "C", Value: "ab", Text: "a\\\nb", Exported: true},
		{Line: 6, Name: "D", Value: "open\nE=1", Text: "\"open\nE=1", Incomplete: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestExecStartThroughAShell(t *testing.T) {
	for script, want := range map[string]string{
		"GOMAXPROCS=$(nproc) /usr/bin/etcd":           "/usr/bin/etcd",
		"exec /usr/bin/etcd --config-file=/etc/e.yml": "/usr/bin/etcd",
		"ETCD_NAME=a /usr/bin/etcd":                   "/bin/bash",
		"/usr/bin/etcd --name $(hostname)":            "/bin/bash",
		"/usr/bin/prepare && /usr/bin/etcd":           "/bin/bash",
	} {
		p := ParseProperties("ExecStart={ path=/bin/bash ; argv[]=/bin/bash -c " + script + " ; ignore_errors=no }")
		if program, command := p.ExecStart(); program != want || command[:len(want)] != want {
			t.Errorf("%s: %s, %s", script, program, command)
		}
	}
}
