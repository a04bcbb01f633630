package stand

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"twok/testing/lab"
)

// runManualBlock runs the block of docs/pods.md that has this text: on a node, or for "" beside the
// API server.
func (p *pair) runManualBlock(site, text string, replace ...string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Minute) // a ConfigMap takes its time
	defer cancel()
	replace = append(replace, "/etc/", filepath.Join(p.Dir, site, "etc")+"/")
	block := strings.NewReplacer(replace...).Replace(lab.ManualCommands(p, "pods.md", text))
	cmd := exec.CommandContext(ctx, "bash", "-c", block)
	var out bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), p.Env...), &out, &out
	if site == "" {
		p.must(cmd.Start())
	} else {
		p.must(p.Net.In(site, cmd.Start))
	}
	if err := cmd.Wait(); err != nil {
		p.Fatalf("%s\n%v: %s", block, err, &out)
	}
}

// plain waits until a node runs etcd and no agent.
func (p *pair) plain(site string) {
	p.Helper()
	lab.Until(p, "etcd runs without an agent at "+site, func() bool {
		return len(p.processes(site, "/twok\x00agent")) == 0 && len(p.processes(site, "etcd\x00")) > 0
	})
}

// removeFromPods follows the page for the StatefulSet.
func (p *pair) removeFromPods(way string) {
	p.Helper()
	var replace []string
	if way == "sidecar" {
		replace = []string{"-- /twok/twok", "-c twok -- /bin/twok"}
	}
	p.kubectl("wait", "--for=jsonpath={.status.availableReplicas}=2", "statefulset/etcd", wait)
	p.pause("twok removed", func() {
		p.runManualBlock("", "kubectl patch statefulset/etcd", replace...)
		p.kubectl("rollout", "status", "statefulset/etcd", wait)
		for _, site := range lab.Sites {
			p.plain(site)
		}
	})
}

// setManifest replaces a node's static pod of etcd, and returns the one before.
func (p *pair) setManifest(site string, text []byte) (before []byte) {
	p.Helper()
	file := filepath.Join(p.Dir, site, "etc/kubernetes/manifests/etcd.yaml")
	before, err := os.ReadFile(file)
	p.must(err)
	staged := filepath.Join(p.Dir, site, "etc/etcd.yaml")
	p.must(os.WriteFile(staged, text, 0o600))
	p.must(os.Rename(staged, file))
	return before
}

// removeTooEarly leaves the agents on, and then applies the page's remedy.
func (p *pair) removeTooEarly() {
	p.Helper()
	plain, err := os.ReadFile(filepath.Join(p.Dir, "a/etc/kubernetes/etcd-without-twok.yaml"))
	p.must(err)
	p.pause("twok removed in mode enforce, and put back", func() {
		withTwok := p.setManifest("a", plain)
		lab.Eventually(p, "the plain etcd finds itself removed", func(context.Context) error {
			logs, err := filepath.Glob(filepath.Join(p.Dir, "a/upper/var/log/pods/*_etcd-a_*/etcd/*.log"))
			for _, file := range logs {
				text, _ := os.ReadFile(file) // the kubelet deletes old ones
				if bytes.Contains(text, []byte("permanently removed")) &&
					!bytes.Contains(text, []byte(`"logger":"twok`)) {
					return nil
				}
			}
			return fmt.Errorf("not in %q: %v", logs, err)
		})
		p.setManifest("a", withTwok)
	})
	p.armed()
}

// removeFromControlPlane follows the page for kubeadm's static pods.
func (p *pair) removeFromControlPlane() {
	p.Helper()
	for _, site := range lab.Sites {
		p.runManualBlock(site, "echo off")
	}
	for _, site := range lab.Sites {
		p.pause("twok removed at "+site, func() {
			p.runManualBlock(site, "mv /etc/kubernetes/etcd-without-twok.yaml")
			p.plain(site)
		})
		p.kubeWorks(site, time.Now())
	}
}
