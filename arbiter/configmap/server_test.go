package configmap

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
)

// cluster is a real kube-apiserver on a real etcd, with RBAC.
type cluster struct{ *lab.Kubernetes }

// part is the apiserver, or its etcd.
type part interface {
	Start(context.Context) error
	Kill() error
	Signal(syscall.Signal) error
	PID() int
}

// shared is started once, by the first test that needs it.
var shared struct {
	cluster
	dir string
	err error
}

// TestMain takes the kubeconfig of the machine out of the tests.
func TestMain(m *testing.M) {
	os.Setenv("KUBECONFIG", os.DevNull)
	os.Unsetenv("KUBERNETES_SERVICE_HOST")
	status := m.Run()
	if shared.Kubernetes != nil {
		if err := shared.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			status = 1
		}
	}
	os.RemoveAll(shared.dir)
	os.Exit(status)
}

// sharedCluster returns the shared cluster, and skips the test where it is not asked for.
func sharedCluster(t *testing.T) cluster {
	t.Helper()
	lab.WantKubernetes(t)
	if shared.dir == "" {
		shared.dir, shared.err = os.MkdirTemp("", "twok-configmap-")
		if shared.err == nil {
			shared.Kubernetes, shared.err = lab.StartKubernetes(context.Background(), shared.dir, "", os.Stderr)
		}
	}
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	t.Cleanup(func() {
		if text, err := os.ReadFile(shared.Log); err == nil && t.Failed() {
			t.Logf("the apiserver says:\n%s", text[max(0, len(text)-2000):])
		}
	})
	return shared.cluster
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := lab.Replace(path, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

// admin is a request of the administrator that must succeed.
func (c cluster) admin(t *testing.T, method, path, body string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), lab.WaitTimeout) // also when the test has ended
	defer cancel()
	answer, err := c.Request(ctx, method, path, body)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func configMapPath(name string) string {
	return "/api/v1/namespaces/" + namespace + "/configmaps/" + name
}

// token asks for one of the service account pair.
func (c cluster) token(t *testing.T) string {
	t.Helper()
	token, err := c.ServiceAccountToken(t.Context(), "pair")
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// expired is a token that the apiserver's own key has signed, and whose time is over.
func (c cluster) expired(t *testing.T, token string) string {
	t.Helper()
	parts := strings.Split(token, ".")
	raw, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		t.Fatal(err)
	}
	claims := map[string]any{}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	if err := dec.Decode(&claims); err != nil {
		t.Fatal(err)
	}
	claims["exp"] = time.Now().Add(-time.Minute).Unix()
	claims["nbf"] = time.Now().Add(-time.Hour).Unix()
	claims["iat"] = time.Now().Add(-time.Hour).Unix()
	raw, err = json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signed := parts[0] + "." + base64.RawURLEncoding.EncodeToString(raw)
	sum := sha256.Sum256([]byte(signed))
	r, s, err := ecdsa.Sign(rand.Reader, c.Cert.PrivateKey.(*ecdsa.PrivateKey), sum[:])
	if err != nil {
		t.Fatal(err)
	}
	sig := append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	return signed + "." + base64.RawURLEncoding.EncodeToString(sig)
}

// The shipped manifests, and the namespace for which they are.
const (
	namespace = "twok"

	wide  = "configmap-role.yaml"       // every ConfigMap of the namespace
	named = "configmap-role-named.yaml" // some by name, which it makes, and no create
)

// tenant is the namespace with what a shipped manifest makes. KUBECONFIG is
// for its service account, with the token in a file.
func (c cluster) tenant(t *testing.T, file string) (tokenFile string) {
	t.Helper()
	manifest, err := os.ReadFile(filepath.Join("..", "..", "deploy", "arbiters", file))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.clean(t) })
	if err := c.Apply(t.Context(), string(manifest)); err != nil {
		t.Fatal(err)
	}
	tokenFile = filepath.Join(t.TempDir(), "token")
	write(t, tokenFile, c.token(t))
	t.Setenv("KUBECONFIG", c.kubeconfig(t, c.Addr(), "tokenFile: "+tokenFile))
	return tokenFile
}

// clean removes what a manifest makes.
func (c cluster) clean(t *testing.T) {
	for _, kind := range []string{"/api/v1/namespaces/%s/configmaps", "/api/v1/namespaces/%s/serviceaccounts",
		"/apis/rbac.authorization.k8s.io/v1/namespaces/%s/rolebindings", "/apis/rbac.authorization.k8s.io/v1/namespaces/%s/roles"} {
		c.admin(t, "DELETE", fmt.Sprintf(kind, namespace), "")
	}
}

// kubeconfig writes one for addr with this user.
func (c cluster) kubeconfig(t *testing.T, addr, user string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	write(t, path, kubeconfig("https://"+addr, "certificate-authority-data: "+authority(c.Cert), user))
	return path
}

// authority is a certificate as a kubeconfig has it.
func authority(c lab.Certificate) string {
	cert, _ := c.PEM()
	return base64.StdEncoding.EncodeToString(cert)
}

// kubeconfig has one context.
func kubeconfig(server, cluster, user string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters:
- name: c
  cluster:
    server: %s
    %s
users:
- name: u
  user:
    %s
`, server, cluster, user)
}

// open opens a register whose calls end by their answer, unless cfg says otherwise.
func open(t *testing.T, cfg Config) *Register {
	t.Helper()
	if cfg.Timeout == 0 {
		cfg.Timeout = lab.WaitTimeout
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
