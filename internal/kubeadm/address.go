package kubeadm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"twok/internal/kube"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
)

// This file gives a cluster the controlPlaneEndpoint, without which kubeadm lets no second
// control-plane node join, and gives the apiserver's certificate more names.

const (
	kubeadmConfigPath = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config"
	configurationKey  = "ClusterConfiguration"
	clusterInfoPath   = "/api/v1/namespaces/kube-public/configmaps/cluster-info"
)

// planAddress has no undo, because a cluster works the same with any part of it.
func (in *installer) planAddress(ctx context.Context) error {
	if !in.Node.IsControlPlane() || in.Endpoint == "" && len(in.Cluster.ControlPlane()) > 1 {
		return nil
	}
	present, err := in.readEndpoint(ctx)
	if in.Endpoint == "" {
		if err == nil && present == "" { // only advice depends on it
			in.say("A second control-plane node cannot join without --control-plane-endpoint: %s.",
				facts.GrowPage)
		}
		return nil
	}
	if err != nil {
		return err
	}
	host, wanted := withPort(in.Endpoint, in.Node.APIServerPort())
	if _, has := withPort(present, in.Node.APIServerPort()); present != "" && has != wanted {
		return ui.Hint(errors.New("the cluster already has the controlPlaneEndpoint "+
			ui.Printable(present)), "omit --control-plane-endpoint")
	}
	certificate, url := in.Node.APIServer.Flag("tls-cert-file"), "https://"+wanted
	in.add(step{
		what: "make " + wanted + " the cluster's controlPlaneEndpoint, in " + certificate +
			" and in the ConfigMaps cluster-info and kubeadm-config; nothing is restarted",
		check: func(ctx context.Context) error {
			if err := facts.APIServerAt(wanted).Ready(ctx); err != nil {
				return ui.Hint(fmt.Errorf("%s does not lead to this cluster: %w", wanted, err),
					"let that name or address lead to this node's API server first: "+facts.GrowPage)
			}
			return in.mayCertify(host)
		},
		do: func(ctx context.Context) error {
			if err := in.certify(ctx, facts.Server{URL: url, Name: host}); err != nil {
				return err
			}
			if err := in.editConfigMap(ctx, clusterInfoPath, "kubeconfig", url, withServer); err != nil {
				return err
			}
			return in.editConfigMap(ctx, kubeadmConfigPath, configurationKey, wanted, withEndpoint)
		}})
	return nil
}

// planCertSAN has no undo either. kubeadm-config gets the name for the nodes that join later.
func (in *installer) planCertSAN(context.Context) error {
	if !in.Node.IsControlPlane() || in.CertSAN == "" {
		return nil
	}
	own := facts.Server{URL: "https://" + in.Node.APIServerAddress(), Name: in.CertSAN}
	in.add(step{
		what: "add " + in.CertSAN + " to " + in.Node.APIServer.Flag("tls-cert-file") +
			" and to the certSANs in kubeadm-config; nothing is restarted",
		check: func(context.Context) error { return in.mayCertify(in.CertSAN) },
		do: func(ctx context.Context) error {
			if err := in.certify(ctx, own); err != nil {
				return err
			}
			// Another node may be changing it too.
			return change.Await(ctx, in.Wait, in.Log, "the ConfigMap kubeadm-config", func() error {
				return in.editConfigMap(ctx, kubeadmConfigPath, configurationKey, in.CertSAN,
					change.ConfigurationWithSAN)
			})
		}})
	return nil
}

func (in *installer) mayCertify(host string) error {
	_, err := change.CertificateWith(in.Node.APIServer.Flag("tls-cert-file"), in.Node.CA, host)
	return ui.Hint(err, "have your CA issue it with that name, and run the same command again")
}

// certify returns when the apiserver answers under a server's name.
func (in *installer) certify(ctx context.Context, s facts.Server) error {
	err := change.AddServerName(in.Node.APIServer.Flag("tls-cert-file"), in.Node.CA, s.Name)
	if err != nil {
		return err
	}
	return change.Await(ctx, in.Wait, in.Log, "the apiserver to load its certificate",
		func() error { return facts.Through(facts.AdminKubeconfig, s).Ready(ctx) })
}

// withPort completes HOST to HOST:PORT.
func withPort(endpoint, defaultPort string) (host, whole string) {
	host, port, err := net.SplitHostPort(endpoint)
	if err != nil {
		host = strings.Trim(endpoint, "[]")
	}
	return host, net.JoinHostPort(host, cmp.Or(port, defaultPort))
}

func (in *installer) readEndpoint(ctx context.Context) (string, error) {
	config, err := kube.Get[corev1.ConfigMap](ctx, in.api.Client, kubeadmConfigPath)
	if err != nil {
		return "", err
	}
	return endpointOf(config.Data[configurationKey])
}

func (in *installer) editConfigMap(ctx context.Context, path, key, value string,
	edit func(text, value string) (string, error)) error {
	config, err := kube.Get[corev1.ConfigMap](ctx, in.api.Client, path)
	if err != nil {
		return err
	}
	text, err := edit(config.Data[key], value)
	if err != nil {
		return fmt.Errorf("the ConfigMap %s: %w", config.Name, err)
	}
	patch := kube.PatchOf(config.ObjectMeta)
	patch.Data = map[string]string{key: text}
	return in.api.Patch(ctx, path, patch)
}

func endpointOf(configuration string) (string, error) {
	var c struct{ ControlPlaneEndpoint string }
	err := yaml.Unmarshal([]byte(configuration), &c)
	return c.ControlPlaneEndpoint, err
}

var endpointLine = regexp.MustCompile(`(?m)^controlPlaneEndpoint:.*\n?`)

func withEndpoint(configuration, endpoint string) (string, error) {
	text := strings.TrimRight(endpointLine.ReplaceAllString(configuration, ""), "\n") +
		"\ncontrolPlaneEndpoint: " + strconv.Quote(endpoint) + "\n"
	if got, err := endpointOf(text); err != nil || got != endpoint {
		return "", errors.Join(errors.New("it is not written as kubeadm writes it"), err)
	}
	return text, nil
}

// withServer is for the kubeconfig of cluster-info, which has no context.
func withServer(kubeconfig, url string) (string, error) {
	config, err := clientcmd.Load([]byte(kubeconfig))
	if err != nil {
		return "", err
	}
	for _, cluster := range config.Clusters {
		cluster.Server = url
	}
	text, err := clientcmd.Write(*config)
	return string(text), err
}
