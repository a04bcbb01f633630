package change

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/textfile"
)

const (
	kubeadmConfigKey = "ClusterConfiguration"
	// distributionAnnotation says that twok has set the Service's trafficDistribution.
	distributionAnnotation = "twok/traffic-distribution"
)

var (
	programLine = regexp.MustCompile(`(?m)^([ \t]*- )["']?kube-apiserver["']?[ \t]*(\r?\n)`)
	// defaultLine has Kubernetes' default, which Kubespray spells out.
	defaultLine = regexp.MustCompile(
		`(?m)^([ \t]*- )["']?--` + facts.ReconcilerName + `=lease["']?[ \t]*(\r?\n)`)
	flagLine = regexp.MustCompile(`(?m)^[ \t]*- ["']?` + facts.ReconcilerFlag + `["']?[ \t]*\r?\n`)
)

// manifestWithFlag adds or removes the flag's line, and leaves all other lines as they are. An
// apiserver takes the last value of a flag.
func manifestWithFlag(manifest []byte, on bool) ([]byte, error) {
	edited := flagLine.ReplaceAll(manifest, nil)
	after := programLine
	if defaultLine.Match(edited) {
		after = defaultLine
	}
	if on {
		edited = after.ReplaceAll(edited, []byte("${0}${1}"+facts.ReconcilerFlag+"${2}"))
	}
	pod, err := facts.ParseStaticPod(edited)
	if err != nil {
		return nil, err
	}
	if value := pod.Flag(facts.ReconcilerName); on && value != "none" && value != "" {
		return nil, fmt.Errorf("it has --%s=%s", facts.ReconcilerName, value)
	}
	if slices.Contains(pod.Command, facts.ReconcilerFlag) != on {
		return nil, errors.New("its command does not have one argument per line, as kubeadm writes it")
	}
	return edited, nil
}

// EditedManifest is the node's manifest of the apiserver, with or without the flag.
func EditedManifest(n facts.Node, on bool) ([]byte, error) {
	text, err := textfile.ReadBytes(n.APIServer.Path)
	if err != nil {
		return nil, err
	}
	text, err = manifestWithFlag(text, on)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.APIServer.Path, err)
	}
	return text, nil
}

// WriteFlag changes the manifest as it is now, because kubeadm may have written it meanwhile.
func WriteFlag(on bool) (facts.Node, error) {
	n, err := facts.ReadNode()
	switch {
	case err != nil:
		return n, err
	case !n.IsControlPlane():
		return n, errors.New("this node has no kube-apiserver manifest")
	case n.HasFlag() == on:
		return n, nil
	}
	text, err := EditedManifest(n, on)
	if err != nil {
		return n, err
	}
	return n, textfile.Rewrite(n.APIServer.Path, text)
}

// SetFlag changes the manifest, and waits until the apiserver that follows from it is ready.
func SetFlag(ctx context.Context, on bool, timeout time.Duration, log io.Writer) error {
	n, err := WriteFlag(on)
	if err != nil {
		return err
	}
	return Await(ctx, timeout, log, "the apiserver to restart", func() error {
		ps, err := facts.ReadProcesses()
		if err != nil {
			return err
		}
		p := ps.Find(facts.APIServerName)
		if p.PID == 0 || p.HasFlag() != on {
			return errors.New("no apiserver is running with the new manifest")
		}
		return facts.OwnAPIServer(n).Ready(ctx)
	})
}

// WriteClusterFlag puts the flag into kubeadm's configuration, from which `kubeadm upgrade` and
// `join` write the manifest, or takes it out.
func WriteClusterFlag(ctx context.Context, a facts.API, config corev1.ConfigMap, on bool) error {
	return editConfiguration(ctx, a, config, configurationWithFlag, on)
}

func editConfiguration(ctx context.Context, a facts.API, config corev1.ConfigMap,
	edit func(text string, on bool) (string, error), on bool) error {
	text, err := edit(config.Data[kubeadmConfigKey], on)
	if err != nil {
		return fmt.Errorf("the ConfigMap kube-system/kubeadm-config: %w", err)
	}
	if text == config.Data[kubeadmConfigKey] {
		return nil
	}
	p := kube.PatchOf(config.ObjectMeta)
	p.Data = map[string]string{kubeadmConfigKey: text}
	return a.Patch(ctx, facts.KubeadmConfigPath, p)
}

// configHasFlag is false for a configuration that cannot be read, which WriteClusterFlag reports.
func configHasFlag(config corev1.ConfigMap) bool {
	text, err := configurationWithFlag(config.Data[kubeadmConfigKey], true)
	return err == nil && text == config.Data[kubeadmConfigKey]
}

// fields are those of an object, of which only some are understood.
type fields map[string]json.RawMessage

func configurationWithFlag(text string, on bool) (string, error) {
	return editSection(text, "apiServer", func(config, apiServer fields) (bool, error) {
		return extraArg{facts.ReconcilerName, "none"}.edit(config, apiServer, on)
	})
}

// extraArg is a flag in a ClusterConfiguration.
type extraArg struct{ name, value string }

// edit adds the flag to a component, or takes it out.
func (e extraArg) edit(config, component fields, on bool) (bool, error) {
	edit := e.editList
	if string(config["apiVersion"]) == `"kubeadm.k8s.io/v1beta3"` {
		edit = e.editMap
	}
	args, changed, err := edit(component["extraArgs"], on)
	component["extraArgs"] = args
	if string(args) == "[]" || string(args) == "{}" {
		delete(component, "extraArgs")
	}
	return changed, err
}

// ConfigurationWithSAN adds a name to the certSANs of a ClusterConfiguration.
func ConfigurationWithSAN(text, name string) (string, error) {
	return editSection(text, "apiServer", func(_, apiServer fields) (changed bool, err error) {
		var names []string
		if err := decode(apiServer["certSANs"], &names); err != nil || slices.Contains(names, name) {
			return false, err
		}
		apiServer["certSANs"], err = json.Marshal(append(names, name))
		return true, err
	})
}

// editSection edits a part of a ClusterConfiguration. The result has its keys in order, as kubeadm
// writes it.
func editSection(text, key string, edit func(config, part fields) (bool, error)) (string, error) {
	var config fields
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
		return "", err
	}
	if config == nil {
		return "", errors.New("it has no " + kubeadmConfigKey)
	}
	part := fields{}
	if err := decode(config[key], &part); err != nil {
		return "", err
	}
	changed, err := edit(config, part)
	if err != nil || !changed {
		return text, err
	}
	config[key], err = json.Marshal(part)
	if err != nil {
		return "", err
	}
	edited, err := yaml.Marshal(config)
	return string(edited), err
}

// decode leaves the value as it is if the field is missing.
func decode[T any](field json.RawMessage, value *T) error {
	if field == nil || string(field) == "null" {
		return nil
	}
	return json.Unmarshal(field, value)
}

func (e extraArg) editList(field json.RawMessage, on bool) (_ json.RawMessage, _ bool, err error) {
	name := strconv.Quote(e.name)
	value := strconv.Quote(e.value)
	isNamed := func(arg fields) bool { return string(arg["name"]) == name }
	isFlag := func(arg fields) bool { return isNamed(arg) && string(arg["value"]) == value }
	var args []fields
	if err := decode(field, &args); err != nil || slices.ContainsFunc(args, isFlag) == on {
		return nil, false, err
	}
	// A value "lease" stays for the way back. kubeadm writes it into the manifest before "none".
	args = slices.DeleteFunc(args,
		func(arg fields) bool { return isNamed(arg) && string(arg["value"]) != `"lease"` })
	if on {
		args = append(args, fields{"name": []byte(name), "value": []byte(value)})
	}
	field, err = json.Marshal(args)
	return field, true, err
}

func (e extraArg) editMap(field json.RawMessage, on bool) (_ json.RawMessage, _ bool, err error) {
	args := map[string]string{}
	if err := decode(field, &args); err != nil || (args[e.name] == e.value) == on {
		return nil, false, err
	}
	delete(args, e.name)
	if on {
		args[e.name] = e.value
	}
	field, err = json.Marshal(args)
	return field, true, err
}

// SetTrafficDistribution lets Cilium follow the zone hints. A value that a person has set stays.
func SetTrafficDistribution(ctx context.Context, a facts.API, on bool) error {
	return retryConflicts(func() error {
		service, err := kube.Get[corev1.Service](ctx, a.Client, facts.ServicePath)
		if err != nil {
			return err
		}
		value := ""
		switch {
		case on && ptr.Deref(service.Spec.TrafficDistribution, "") == "":
			value = "PreferSameZone"
		case on, service.Annotations[distributionAnnotation] == "":
			return nil
		}
		p := kube.PatchOf(service.ObjectMeta)
		p.Spec = map[string]*string{"trafficDistribution": kube.OrNil(value)}
		p.Annotate(distributionAnnotation, value)
		return a.Patch(ctx, facts.ServicePath, p)
	})
}

// retryConflicts repeats a read and a write while another writer comes between them.
func retryConflicts(update func() error) (err error) {
	for range 5 {
		err = update()
		if !kube.IsConflict(err) {
			return err
		}
	}
	return errors.Join(errors.New("another client keeps changing the object"), err)
}
