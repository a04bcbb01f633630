package machines

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"twok/testing/lab"
)

// modes is a set of the agent's modes.
type modes uint8

const (
	signal modes = 1 << iota
	supervise
	both = signal | supervise
)

// routine is what an administrator does to a pair without thinking of twok. Each command must exit
// as it does without twok, and the pair must then become whole by itself, with every write.
var routine = []struct {
	name     string
	in, gate modes
	do       func(*pair)
}{
	{"restart", both, both, (*pair).restart},
	{"reboot", both, both, (*pair).reboot},
	{"repair offline", both, signal, (*pair).repairOffline},
	{"new address", both, signal, (*pair).newAddress},
	{"new address of the survivor", both, 0, (*pair).survivorMoves},
	{"new disk", both, signal, (*pair).newDisk},
	{"new disk, and etcd starts first", signal, 0, (*pair).newDiskWithoutAgent},
	{"new path of the data", both, 0, (*pair).newPath},
	{"stop during a rejoin", both, 0, (*pair).stopDuringRejoin},
	{"partition", both, 0, func(p *pair) { p.failOver(p.a, p.b) }},
	{"restart without the agent", signal, 0, (*pair).restartWithoutAgent},
	{"restart without a hand-over", both, 0, (*pair).restartWithoutHandOver},
	{"mode off and back", supervise, 0, (*pair).turnOff},
	{"client that requires etcd", both, 0, (*pair).requiringClient},
	{"live takeover under a slow manager", signal, 0, (*pair).liveUnderSlowManager},
	{"restart with a full database", both, 0, (*pair).restartWhenFull},
	{"replacement by hand", signal, 0, (*pair).replaceByHand},
	{"twok leader without a flag", signal, 0, (*pair).installLeader},
	{"new machine", signal, 0, (*pair).newMachine},
	{"new token and certificate", signal, 0, (*pair).newCredentials},
	{"new arbiter", signal, 0, (*pair).newArbiter},
	{"third member and back", signal, 0, (*pair).thirdMember},
	{"upgrade of etcd", both, 0, (*pair).upgradeEtcd},
	{"downgrade of etcd", both, 0, (*pair).downgradeEtcd},
	{"downgrade and upgrade of twok", both, 0, (*pair).downgradeTwok},
	{"removal", both, both, (*pair).removal},
}

func TestRoutine(t *testing.T) {
	t.Parallel()
	for _, mode := range []modes{signal, supervise} {
		t.Run(map[modes]string{signal: "signal", supervise: "supervise"}[mode], func(t *testing.T) {
			if !alone(t, installTools) {
				return
			}
			p := newPair(t, mode)
			for _, r := range routine {
				if r.in&mode == 0 || !everything && r.gate&mode == 0 {
					continue
				}
				ok := t.Run(r.name, func(row *testing.T) {
					p.use(row)
					defer p.use(t)
					r.do(p)
					if !p.removed {
						p.armed()
					}
					p.written()
					p.audit()
				})
				if !ok {
					return // the later rows need a whole pair
				}
			}
		})
	}
}

// pair is a world in which twok is installed.
type pair struct {
	*installation
	mode    modes
	removed bool
}

// use makes a test the one that fails.
func (p *pair) use(t *testing.T) {
	p.TB = t
	for _, m := range []*lab.Machine{p.a.Machine, p.b.Machine, p.third} {
		m.TB = t
	}
}

// proxied is a shell whose HTTP proxy does not reach the members.
const proxied = "export HTTPS_PROXY=http://127.0.0.1:9 NO_PROXY=arbiter.example; "

// newPair follows README's steps, with a database of 60 MB.
func newPair(t *testing.T, mode modes) *pair {
	etcd := "3.7"
	if everything {
		etcd = "3.6"
	}
	p := installOn(newInstallation(t, etcd), mode)
	p.a.Run("for i in $(seq 60); do head -c 750000 /dev/urandom | base64 | ctl put ballast/$i; done")
	return p
}

func installOn(w *installation, mode modes) *pair {
	p := &pair{installation: w, mode: mode}
	atThird, atMembers := p.readmeSteps()
	p.installPackage(atThird[1], atMembers[1])
	p.installArbiter(atThird[2], atMembers[2])
	for _, m := range p.leaderLast() {
		m.Copy("/usr/bin/etcdctl", p.tool(lab.Etcdctl), 0o755)
		m.Copy("/usr/bin/etcdutl", p.tool(lab.Etcdutl), 0o755)
		m.Put("/usr/local/bin/ctl", []byte("#!/bin/sh\ncd /etc/pki/etcd\n"+
			`exec etcdctl --cacert ca.crt --cert etcd.crt --key etcd.key "$@"`+"\n"), 0o755)
		// The test's own load makes the pair fail over many times within ten minutes.
		m.Run(p.pasting(proxied + strings.TrimSpace(atMembers[2]) + " --hold-down 0"))
	}
	p.armed()
	if mode == supervise {
		for _, m := range p.members() {
			p.install(m, "")
			p.armed()
		}
	}
	return p
}

// install runs the installer again, in this pair's mode.
func (p *pair) install(m member, flags string) string {
	p.Helper()
	if p.mode == supervise {
		flags += " -- " + m.command
	}
	return m.Says(proxied+"twok service install agent "+flags, 0)
}

// handedOver is the generation of the last hand-over in the record's history.
func (p *pair) handedOver() (generation uint64) {
	p.Helper()
	var history []struct {
		Last  uint64 `json:"last"`
		Drain bool   `json:"drain"`
	}
	p.must(json.Unmarshal([]byte(p.a.Run("twok arbiter history --json --timeout 30s")), &history))
	for _, claim := range history {
		if claim.Drain {
			generation = max(generation, claim.Last)
		}
	}
	return generation
}

// handsOver fails unless an action makes a hand-over, or makes none.
func (p *pair) handsOver(want bool, action func()) {
	p.Helper()
	before := p.handedOver()
	action()
	if after := p.handedOver(); (after != before) != want {
		p.Errorf("the last hand-over was generation %d, and is %d; want a new one: %t", before, after, want)
	}
}

// systemctl runs a command on etcd's own unit, in both modes, and expects exit code 0.
func (p *pair) systemctl(m member, verb string) {
	p.Helper()
	m.Says(fmt.Sprintf("systemctl %s %s", verb, m.unit), 0)
}

// plainEnvironment fails if a member's etcd has a variable that is meant for the agent.
func (p *pair) plainEnvironment(m member) {
	p.Helper()
	environ := m.Run(`tr '\0' '\n' </proc/$(pgrep -x etcd)/environ`)
	if strings.Contains(environ, "TWOK_") || strings.Contains(environ, "_PROXY=") {
		p.Errorf("the etcd of %s has these variables:\n%s", m.Name, environ)
	}
}
