package behind

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// ControlPlane is a kube-apiserver at each member's site, on that member alone, as kubeadm has it.
type ControlPlane struct {
	// CA is the file of the authority that signs servers and clients.
	CA string
	// Running are the apiservers by site.
	Running map[string]*lab.Process
	// Flags are added at the next start of a site's apiserver.
	Flags map[string][]string

	t         testing.TB
	c         *cluster.Cluster
	dir       string
	authority lab.Certificate
	admin     *http.Client
}

// NewControlPlane writes the certificates, and starts nothing. The members must speak plain HTTP.
func NewControlPlane(t testing.TB, c *cluster.Cluster) *ControlPlane {
	t.Helper()
	dir := filepath.Join(c.Options.Dir, "pki")
	must(t, os.MkdirAll(dir, 0o700))
	k := &ControlPlane{
		t: t, c: c, dir: dir, authority: lab.NewCA("kubernetes"),
		CA:      filepath.Join(dir, "ca.crt"),
		Running: map[string]*lab.Process{}, Flags: map[string][]string{},
	}
	must(t, k.authority.Write(filepath.Join(dir, "ca")))
	var hosts []string
	for _, site := range c.Members() {
		hosts = append(hosts, c.Host(site))
	}
	// It is not valid for 127.0.0.1, so clients of a proxy must give the name.
	named := func(x *x509.Certificate) { x.DNSNames = []string{"kubernetes"} }
	must(t, k.authority.Issue("kube-apiserver", lab.ValidAt(hosts...), named).Write(filepath.Join(dir, "server")))
	k.admin = k.Client("")
	return k
}

// Identity writes a user's certificate and key into one file, as a kubelet does.
func (k *ControlPlane) Identity(user, group string) (file string) {
	k.t.Helper()
	cert, key := k.authority.Issue(user, func(x *x509.Certificate) {
		x.Subject.Organization = []string{group}
	}).PEM()
	file = filepath.Join(k.dir, user+".pem")
	must(k.t, lab.Replace(file, append(cert, key...)))
	return file
}

// Kubeconfig is that of a client of this address, whose file [ControlPlane.Identity] has written.
func (k *ControlPlane) Kubeconfig(addr, identity string) string {
	return lab.Kubeconfig(
		fmt.Sprintf(`server: "https://%s", tls-server-name: kubernetes, certificate-authority: %q`, addr, k.CA),
		fmt.Sprintf("client-certificate: %q, client-key: %[1]q", identity))
}

// Addr is the address of a site's apiserver.
func (k *ControlPlane) Addr(site string) string { return net.JoinHostPort(k.c.Host(site), "6443") }

// Servers lists all of them.
func (k *ControlPlane) Servers() string {
	var all []string
	for _, site := range k.c.Members() {
		all = append(all, k.Addr(site))
	}
	return strings.Join(all, ",")
}

// Start starts apiservers one after the other, and waits until each is ready.
func (k *ControlPlane) Start(sites ...string) {
	k.t.Helper()
	for _, site := range sites {
		argv, err := lab.APIServer{Etcd: k.c.Site(site).ClientURL, Address: k.c.Host(site),
			Cert: filepath.Join(k.dir, "server"), Signer: filepath.Join(k.dir, "ca"),
			Flags: append([]string{"--client-ca-file", k.CA, "--shutdown-delay-duration", "3s",
				"--shutdown-watch-termination-grace-period", "2s"}, k.Flags[site]...),
		}.Command(k.t.Context(), os.Stderr)
		must(k.t, err)
		// Apiservers with one host name would share an identity lease.
		named := []string{"unshare", "--uts", "sh", "-c", `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`, site}
		k.Running[site], err = k.c.Run(site, "apiserver", nil, append(named, argv...)...)
		must(k.t, err)
		k.WaitReady(site)
	}
}

// WaitReady waits until a site's apiserver is ready.
func (k *ControlPlane) WaitReady(site string) {
	k.t.Helper()
	lab.Eventually(k.t, "the apiserver of "+site, func(ctx context.Context) error {
		_, err := k.Request(ctx, site, http.MethodGet, "/readyz", "")
		return err
	})
}

// Client is an administrator with client-go's transport. It connects from a site, or from the router
// if site is empty.
func (k *ControlPlane) Client(site string) *http.Client {
	k.t.Helper()
	cert, key := k.authority.Issue("admin", func(x *x509.Certificate) {
		x.Subject.Organization = []string{"system:masters"}
	}).PEM()
	cfg := &rest.Config{Host: "https://kubernetes", DisableCompression: true, TLSClientConfig: rest.TLSClientConfig{
		ServerName: "kubernetes", CAFile: k.CA, CertData: cert, KeyData: key,
	}}
	if site != "" {
		cfg.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return k.c.From(site)(ctx, addr)
		}
	}
	client, err := rest.HTTPClientFor(cfg)
	must(k.t, err)
	return client
}

// Request asks a site's apiserver directly, as an administrator.
func (k *ControlPlane) Request(ctx context.Context, site, method, path, body string) (string, error) {
	var answer strings.Builder
	err := call(ctx, k.admin, method, k.Addr(site)+path, body, func(r io.Reader) error {
		_, err := io.Copy(&answer, r)
		return err
	})
	return answer.String(), err
}

// call sends a request, and gives read the answer. A PATCH applies its body. A status other than
// 2xx is an error.
func call(ctx context.Context, client *http.Client, method, url, body string, read func(io.Reader) error) error {
	if method == http.MethodPatch {
		url += "?fieldManager=test&force=true"
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/apply-patch+yaml")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
		return fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return read(resp.Body)
}

func discard(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// Overload keeps a site's apiserver and its etcd busy with 64 clients that list and write large
// objects. stop returns how many of their requests were answered.
func (k *ControlPlane) Overload(site string) (stop func() int64) {
	k.t.Helper()
	const maps = "/api/v1/namespaces/default/configmaps"
	write := func(ctx context.Context, client *http.Client, i int, n int64) error {
		body := fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"load-%d"},"data":{"d":"%d%s"}}`,
			i, n, strings.Repeat("x", 50<<10))
		return call(ctx, client, http.MethodPatch, fmt.Sprint(k.Addr(site), maps, "/load-", i), body, discard)
	}
	for i := range 100 {
		must(k.t, write(lab.Context(k.t), k.admin, i, 0))
	}
	g := newGroup(k.t)
	var answered timestamps
	for i := range 64 {
		client := k.Client(site)
		g.repeat(0, func(ctx context.Context) {
			var err error
			if i%8 == 0 {
				err = write(ctx, client, i, int64(answered.count()))
			} else {
				err = call(ctx, client, http.MethodGet, k.Addr(site)+maps, "", discard)
			}
			if err == nil {
				answered.add()
			}
		})
	}
	return func() int64 {
		g.stop()
		return int64(answered.count())
	}
}

// Lead makes a site's member the leader.
func (k *ControlPlane) Lead(site string) {
	k.t.Helper()
	lab.Eventually(k.t, site+" leads", func(ctx context.Context) error {
		leader, err := k.c.Leader(ctx)
		if err != nil || leader == site {
			return err
		}
		st, err := k.c.Site(site).Status(ctx)
		if err != nil {
			return err
		}
		cl, err := k.c.Site(leader).Client()
		if err != nil {
			return err
		}
		defer cl.Close()
		_, err = cl.MoveLeader(ctx, st.Header.MemberId)
		return err
	})
}
