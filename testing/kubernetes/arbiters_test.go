package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// reached probes an overlay's store from its member's container, with its URL, variables and files.
// The other arguments are those of [host.pod].
func reached(t *testing.T, overlay string, secret map[string]string, here ...string) {
	t.Helper()
	objects := render(t, filepath.Join(manifests, overlay))
	h := &host{TB: t, files: map[string]map[string]string{
		"ConfigMap/twok": find(t, objects, "ConfigMap", "twok").Data, "Secret/twok-arbiter": secret,
	}}
	p := h.pod("etcd-0", find(t, objects, "StatefulSet", "etcd").Spec.Template.Spec, here...)
	url, err := os.ReadFile(filepath.Join(p.dir, "settings", "arbiter"))
	h.must(err)
	p.exec("arbiter", "probe", string(url))
}

// TestShippedEtcdArbiter: the overlay for another etcd has what a user with a password needs.
func TestShippedEtcdArbiter(t *testing.T) {
	lab.WantKubernetes(t)
	ca := lab.NewCA("CA")
	cert, key := ca.Files(t)
	n := lab.NewNode(t, "3.7", "--bcrypt-cost=4", "--cert-file="+cert, "--key-file="+key)
	n.ClientURL = strings.Replace(n.ClientURL, "http:", "https:", 1)
	x := n.Start()
	c, err := lab.Dial(n.ClientURL, ca.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := lab.WaitServing(lab.Context(t), c, x); err != nil {
		t.Fatal(err)
	}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := lab.Context(t)
	must(c.UserAdd(ctx, "root", "root"))
	must(c.UserGrantRole(ctx, "root", "root"))
	must(c.UserAdd(ctx, "twok-one", "a password"))
	must(c.RoleAdd(ctx, "twok-one"))
	must(c.RoleGrantPermission(ctx, "twok-one", "pairs/one/", clientv3.GetPrefixRangeEnd("pairs/one/"),
		clientv3.PermissionType(clientv3.PermReadWrite)))
	must(c.UserGrantRole(ctx, "twok-one", "twok-one"))
	must(c.AuthEnable(ctx))
	pem, _ := ca.PEM()
	reached(t, "arbiter-etcd", map[string]string{"password": "a password\n", "ca.crt": string(pem)},
		"arbiter.example:2379", strings.TrimPrefix(n.ClientURL, "https://"))
}

// TestShippedS3Arbiter: so has the one for S3.
func TestShippedS3Arbiter(t *testing.T) {
	lab.WantKubernetes(t)
	s := lab.RunStore(t, "s3")
	keys := "[default]\naws_access_key_id = " + s.Key + "\naws_secret_access_key = " + s.Secret + "\n"
	reached(t, "arbiter-s3", map[string]string{"credentials": keys},
		"my-bucket", s.Bucket,
		"region=eu-central-1", "endpoint=http://"+s.Addr+"&path-style=true&region=us-east-1")
}

// TestKubernetesShippedArbiter: so has the one for a ConfigMap, with the shipped role.
func TestKubernetesShippedArbiter(t *testing.T) {
	lab.WantKubernetes(t)
	k, err := lab.StartKubernetes(t.Context(), t.TempDir(), "", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	role, err := os.ReadFile("../../deploy/arbiters/configmap-role.yaml")
	if err == nil {
		err = k.Apply(t.Context(), string(role))
	}
	if err != nil {
		t.Fatal(err)
	}
	token, err := k.ServiceAccountToken(t.Context(), "pair")
	if err != nil {
		t.Fatal(err)
	}
	reached(t, "arbiter-configmap", map[string]string{"kubeconfig": k.Kubeconfig(k.Addr(), token)})
}
