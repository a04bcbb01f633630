package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Kubernetes is a real kube-apiserver on loopback, with RBAC and the namespace "twok". It serves as
// an arbiter store or, when backed by the pair's own etcd, as a misconfiguration.
type Kubernetes struct {
	server

	// URL of the record "pair", for --arbiter.
	URL string
	// Env is the environment that a client needs: KUBECONFIG, for an administrator.
	Env []string
	// TokenFile is the token file that this kubeconfig names. Token is its initial content.
	TokenFile, Token string
	// Cert is the apiserver's self-signed certificate. Its key also signs service account tokens.
	Cert Certificate
	// Etcd is the apiserver's own etcd. It is nil if the apiserver uses an existing one.
	Etcd *Store

	base string
}

// WantKubernetes leaves a test to make check STEP=test-kubernetes-full, because it needs programs of Kubernetes.
func WantKubernetes(t testing.TB) {
	t.Helper()
	if os.Getenv("TWOK_KUBERNETES") == "" {
		t.Skip("needs a real apiserver: make check STEP=test-kubernetes-full")
	}
}

// StartKubernetes starts an apiserver with its files in dir, which is created if needed. It uses
// the etcd at this client URL, or starts its own if the URL is empty. Missing tools are built or
// installed, with progress on log.
func StartKubernetes(ctx context.Context, dir, etcd string, log io.Writer, flags ...string) (k *Kubernetes, err error) {
	fail := func(err error) (*Kubernetes, error) {
		return nil, fmt.Errorf("start a kube-apiserver in %s: %w", dir, err)
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return fail(err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fail(err)
	}
	ports, err := Ports(1)
	if err != nil {
		return fail(err)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	// The router of testing/lab/network has the other two addresses.
	k = &Kubernetes{
		URL: "configmap://twok/pair", Env: []string{"KUBECONFIG=" + in("kubeconfig")}, TokenFile: in("token"), Token: "admin-of-the-lab",
		Cert: NewCA("twok lab", ValidFor(365*24*time.Hour), ValidAt("127.0.0.1", "10.77.1.1", "10.77.2.1")), base: fmt.Sprintf("https://127.0.0.1:%d", ports[0]),
	}
	if err := k.Cert.Write(in("server")); err != nil {
		return fail(err)
	}
	for name, text := range map[string]string{
		"token": k.Token, "tokens.csv": k.Token + ",admin,1,system:masters\n",
		"kubeconfig": Kubeconfig(fmt.Sprintf("server: %q, certificate-authority: %q", k.base, in("server.crt")),
			fmt.Sprintf("tokenFile: %q", k.TokenFile)),
	} {
		if err := os.WriteFile(in(name), []byte(text), 0o600); err != nil {
			return fail(err)
		}
	}
	if etcd == "" {
		if k.Etcd, err = StartStore(ctx, "etcd", in("etcd"), log); err != nil {
			return fail(err)
		}
		etcd = "http://" + k.Etcd.Addr
	}
	k.server = server{what: "the apiserver", site: "kube-apiserver", Log: in("apiserver.log"),
		readyURL: k.base + "/readyz", needsOK: true}
	k.argv, err = APIServer{Etcd: etcd, Address: "127.0.0.1", Cert: in("server"), Signer: in("server"),
		Flags: append([]string{"--bind-address", "127.0.0.1", "--secure-port", fmt.Sprint(ports[0]),
			"--endpoint-reconciler-type", "none", "--cert-dir", dir, "--token-auth-file", in("tokens.csv"),
		}, flags...)}.Command(ctx, log)
	if err == nil {
		err = k.launch(ctx, nil)
	}
	if err == nil {
		// It is there already if the etcd was used before.
		var code int
		code, _, err = k.RequestAs(ctx, k.Token, http.MethodPost, "/api/v1/namespaces", "{apiVersion: v1, kind: Namespace, metadata: {name: twok}}")
		if err == nil && code != http.StatusCreated && code != http.StatusConflict {
			err = fmt.Errorf("create the namespace: the apiserver answered %d", code)
		}
	}
	if err != nil {
		_, err = fail(err)
		return nil, errors.Join(err, k.Close())
	}
	return k, nil
}

// StartComponent starts a program beside the apiserver's, such as kube-scheduler, without a port of
// its own. Close ends it.
func (k *Kubernetes) StartComponent(name string, flags ...string) error {
	argv := append([]string{filepath.Join(filepath.Dir(k.argv[0]), name), "--secure-port=0"}, flags...)
	_, err := k.procs.Start(name, filepath.Join(filepath.Dir(k.Log), name+".log"), nil, argv...)
	return err
}

// Addr is the apiserver's host and port.
func (k *Kubernetes) Addr() string { return strings.TrimPrefix(k.base, "https://") }

// Close ends the apiserver and its own etcd. The data stay.
func (k *Kubernetes) Close() (err error) {
	if k.procs != nil {
		err = k.server.Close()
	}
	if k.Etcd != nil {
		err = errors.Join(err, k.Etcd.Close())
	}
	return err
}
