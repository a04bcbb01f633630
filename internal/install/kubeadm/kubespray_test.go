package kubeadm

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/internal/pair/agentreport"
)

func TestDamagedFormerServer(t *testing.T) {
	local := server{URL: "https://127.0.0.1:6443", Name: "kubernetes"}
	admin := server{URL: "https://admin.example:6443"}
	for _, c := range []struct {
		name, annotation string
		now              server
		standIn, want    *server
		step             kubeProxyStep
	}{
		{"intact", `{"server":"https://api.example:6443"}`, proxyServer, &admin, &endpoint, keepKubeProxy},
		{"kubeadm upgrade", "", endpoint, &admin, nil, useProxy},
		{"Kubespray's sed", local.URL, local, &admin, &local, useProxy},
		{"deleted", "", proxyServer, &admin, &admin, mendAnnotation},
		{"no server", "{}", proxyServer, &admin, &admin, mendAnnotation},
		{"null", "null", proxyServer, &admin, &admin, mendAnnotation},
		{"the proxy itself", `{"server":"` + proxyServer.URL + `"}`, proxyServer, &admin, &admin, mendAnnotation},
		{"a proxy of the user's own", "", proxyServer, nil, nil, keepKubeProxy},
		{"the same, with garbage", "x", proxyServer, nil, nil, mendAnnotation},
	} {
		view := protectedNode().cluster
		config := &kubeProxyConfig{server: c.now}
		config.former, config.damaged = formerOf(c.annotation, c.now, c.standIn)
		view.kubeProxy = config
		same := config.former == c.want || config.former != nil && c.want != nil && *config.former == *c.want
		if step := decideKubeProxy(view); !same || step != c.step {
			t.Errorf("%s: %+v and the step %d, want %+v and %d", c.name, config.former, step, c.want, c.step)
		}
	}
}

func TestExternalEtcdIsProtectedOnlyIfSeen(t *testing.T) {
	armed := voter{"etcd1", &agentreport.Report{Armed: true}}
	for says, e := range map[string]externalEtcd{
		"":                           {voters: []voter{armed, armed}},
		"no agent reports for etcd2": {voters: []voter{armed, {name: "etcd2"}}},
		"not armed: mode-observe":    {voters: []voter{armed, {"etcd2", &agentreport.Report{Reason: "mode-observe"}}}},
		"one voter":                  {voters: []voter{armed}},
		"cannot be seen":             {err: errors.New("refused")},
	} {
		for _, own := range []*localEtcd{nil, {onHost: true}} {
			f := protectedNode()
			f.node.etcd, f.external = own, &e
			r := evaluateEtcd(f)
			if reportOf(f).OK != (says == "") || !strings.Contains(r.Detail, says) {
				t.Errorf("with %+v: %+v, want %q", own, r, says)
			}
		}
	}
}

func TestEtcdForEvents(t *testing.T) {
	ports := overridesOf(staticPod{command: []string{"--etcd-servers=https://a:2379",
		"--etcd-servers-overrides=/events#https://a:2383;https://b:2383"}})
	if len(ports) != 1 || strings.Join(ports[0].URLs, " ") != "https://a:2383 https://b:2383" {
		t.Errorf("the overrides are %+v", ports)
	}
	for voters, protected := range map[int]bool{2: false, 3: true} {
		f := protectedNode()
		f.overrides = []externalEtcd{{voters: make([]voter, voters)}}
		if reportOf(f).OK != protected {
			t.Errorf("with %d voters for events: %+v", voters, evaluateEtcd(f))
		}
	}
}

func TestAgentInAnotherUnit(t *testing.T) {
	armed := &agentreport.Report{Armed: true}
	for name, c := range map[string]struct {
		external  externalEtcd
		protected bool
		needed    bool
	}{
		"it reports":         {externalEtcd{voters: []voter{{"etcd1", armed}, {"etcd2", armed}}}, true, false},
		"only the other one": {externalEtcd{voters: []voter{{"etcd1", nil}, {"etcd2", armed}}}, false, true},
		"it is stopped":      {externalEtcd{err: errors.New("refused"), supervised: true}, false, false},
	} {
		f := protectedNode()
		f.node.etcd, f.external = &localEtcd{onHost: true, name: "etcd1"}, &c.external
		f.agent = serviceFacts{}
		if reportOf(f).OK != c.protected || f.needsAgent() != c.needed {
			t.Errorf("%s: %+v; it needs an agent: %v", name, evaluateEtcd(f), f.needsAgent())
		}
	}
}

func TestKubeProxyThatIsTurnedOff(t *testing.T) {
	for hasPod, want := range map[bool][]string{false: nil, true: {"kube-proxy"}} {
		f := protectedNode()
		f.kubeProxy, f.cluster.hasKubeProxyPod = notRunning, hasPod
		if got := reportOf(f).failed(); !slices.Equal(got, want) {
			t.Errorf("with a pod: %v; these fail: %q", hasPod, got)
		}
	}
}

func TestKubeletSettingsFollowItsCommand(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"kubelet-config.yaml": "authentication: {x509: {clientCAFile: ssl/ca.crt}}\nshutdownGracePeriod: 60s\n",
		"10-off.conf":         "shutdownGracePeriod: 0s\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	config := filepath.Join(dir, "kubelet-config.yaml")
	for _, c := range []struct {
		argv      []string
		ca        string
		podsFirst bool
	}{
		{[]string{"kubelet", "--config=" + config}, dir + "/ssl/ca.crt", true},
		{[]string{"kubelet", "--config", config, "--config-dir", dir, "--client-ca-file=/ca"}, "/ca", false},
	} {
		s, err := readKubeletSettings(process{argv: c.argv})
		if err != nil || s.Authentication.X509.ClientCAFile != c.ca || s.stopsPodsFirst() != c.podsFirst {
			t.Errorf("%q: %+v, %v", c.argv, s, err)
		}
	}
}
