package change

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/install"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/textfile"
)

var (
	etcdLine = regexp.MustCompile(
		`(?m)^[ \t]*(?:- )?command:\s*\n([ \t]*- )["']?(?:\S*/)?etcd["']?[ \t]*(\r?\n)`)
	stateLine = regexp.MustCompile(`(?m)^[ \t]*- ["']?--` + facts.StateName + `=new["']?[ \t]*\r?\n`)
)

// joinOnlyManifest gives an etcd that would found a cluster JoinOnlyFlag, and leaves all other
// lines as they are.
func joinOnlyManifest(manifest []byte) ([]byte, error) {
	pod, err := facts.ParseStaticPod(manifest)
	switch {
	case err != nil || !pod.Founds():
		return manifest, err
	case bytes.Contains(manifest, []byte(facts.StateVariable)):
		return nil, errors.New("it has the variable " + facts.StateVariable + "; remove that")
	}
	edited := etcdLine.ReplaceAll(stateLine.ReplaceAll(manifest, nil),
		[]byte("${0}${1}"+facts.JoinOnlyFlag+"${2}"))
	pod, err = facts.ParseStaticPod(edited)
	if err == nil && pod.Founds() {
		err = errors.New("its command does not have one argument per line, as kubeadm writes it")
	}
	return edited, err
}

// TryJoinOnly fails if WriteJoinOnly could not edit the manifest.
func TryJoinOnly(path string) error {
	_, _, err := readJoinOnly(path)
	return err
}

func readJoinOnly(path string) (text, edited []byte, err error) {
	text, err = textfile.ReadBytes(path)
	if err != nil {
		return nil, nil, err
	}
	edited, err = joinOnlyManifest(text)
	if err != nil {
		return nil, nil, fmt.Errorf("add %s to %s: %w", facts.JoinOnlyFlag, path, err)
	}
	return text, edited, nil
}

// WriteJoinOnly edits a manifest of etcd. A kubelet that runs restarts etcd if it has changed.
func WriteJoinOnly(path string) (changed bool, err error) {
	text, edited, err := readJoinOnly(path)
	if err != nil || bytes.Equal(edited, text) {
		return false, err
	}
	return true, textfile.Rewrite(path, edited)
}

// BeforeKubelet edits the manifest of a pair's member if that restarts nothing, as during a boot.
// It does not ask etcd's data whether there is a pair, because the disk may be empty by now.
func BeforeKubelet() (changed bool, err error) {
	ps, err := facts.ReadProcesses()
	if err != nil || ps.Find("kubelet").PID != 0 || ps.Find("etcd").PID != 0 ||
		!install.Agent().IsInstalled() {
		return false, err
	}
	changed, err = WriteJoinOnly(facts.EtcdManifest)
	if errors.Is(err, fs.ErrNotExist) { // etcd runs on the host, or kubeadm has reset the node
		return false, nil
	}
	return changed, err
}

// ConfigNamesState says whether kubeadm's configuration has any value for JoinOnlyFlag's setting.
func ConfigNamesState(config corev1.ConfigMap) bool {
	text := config.Data[kubeadmConfigKey]
	return strings.Contains(text, facts.StateName) || strings.Contains(text, facts.StateVariable)
}

// WriteClusterJoinOnly puts JoinOnlyFlag into kubeadm's configuration, from which `kubeadm upgrade`
// writes etcd's manifests, or takes it out. `kubeadm join` sets it anyway, and `kubeadm init` does
// not read that configuration.
func WriteClusterJoinOnly(ctx context.Context, a facts.API, on bool) error {
	return retryConflicts(func() error {
		config, err := kube.Get[corev1.ConfigMap](ctx, a.Client, facts.KubeadmConfigPath)
		if err != nil {
			return err
		}
		return editConfiguration(ctx, a, *config, configurationWithJoinOnly, on)
	})
}

func configurationWithJoinOnly(text string, on bool) (string, error) {
	return editSection(text, "etcd", func(config, etcd fields) (changed bool, err error) {
		local := fields{}
		if err := decode(etcd["local"], &local); err != nil || etcd["external"] != nil {
			return false, err
		}
		changed, err = extraArg{facts.StateName, "existing"}.edit(config, local, on)
		if err == nil {
			etcd["local"], err = json.Marshal(local)
		}
		return changed, err
	})
}
