package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/component-helpers/auth/rbac/validation"
	"sigs.k8s.io/yaml"

	"twok/internal/nodeloss"
	"twok/testing/lab"
)

const (
	deploy = "../../deploy/"
	chart  = deploy + "helm/twok"
	system = "/api/v1/namespaces/kube-system/"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func helm(t *testing.T, env []string, verb, values string, flags ...string) (string, error) {
	lab.WantKubernetes(t)
	program, err := lab.Helm(t.Context(), os.Stderr)
	must(t, err)
	cmd := exec.Command(program, verb, "twok", chart, "-n", "kube-system", "-f", "-")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(env, "HOME="+t.TempDir())
	cmd.Stdin = strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestChartValues(t *testing.T) {
	for _, c := range []struct {
		values, want string
		valid        bool
	}{
		{"{}", "set preset to talos or rke2", false},
		{"{preset: k3s}", "/preset", false},
		{"{preset: talos, mdoe: observe}", "mdoe", false},
		{"{preset: talos, evictAfter: 15}", "/evictAfter", false},
		{"{preset: talos, proxy: {url: 'https://10.96.0.1:443'}}", "/proxy/url", false},
		{"{preset: talos, fenceCommand: /bin/fence --now}", "/fenceCommand", false},
		{"{preset: talos, mode: }", "'mode'", false},
		{"{preset: talos, mode: off}", "--mode=off", true},
		{"{preset: rke2}", "--client-ca=/host/etcd/server-ca.crt", true},
		{"{preset: rke2, etcd: {ca: own.crt}}", "--client-ca=/host/etcd/own.crt", true},
		{"{preset: talos, monitoring: {alerts: true}}", "alert: TwokFalseProof", true},
		{"{preset: talos, monitoring: {alerts: true, agent: true}}", `up{job="twok"}`, true},
		{"{preset: talos, monitoring: {podMonitor: true}}", "replacement: twok-kubeadm", true},
		{"{preset: talos, endpoints: {enabled: true}}", "--health-listen=127.0.0.1:7382", true},
		{"{preset: talos, endpoints: {enabled: true}, monitoring: {ownScrape: true}}", "--health-listen=:7382", true},
	} {
		out, err := helm(t, nil, "template", c.values)
		if (err == nil) != c.valid || !strings.Contains(out, c.want) {
			t.Errorf("%s: want %q: %v\n%s", c.values, c.want, err, out)
		}
	}
}

// Helm deletes a key that has no value, and a template prints that as "<nil>" or as nothing.
func TestChartBlankValues(t *testing.T) {
	text, err := os.ReadFile(chart + "/values.yaml")
	must(t, err)
	var values map[string]json.RawMessage
	must(t, yaml.Unmarshal(text, &values))
	render := func(blank string) (string, error) {
		return helm(t, nil, "template", "preset: talos\nendpoints: {enabled: true}", "--set", blank)
	}
	usual, err := render("port=7383")
	must(t, err)
	arguments := regexp.MustCompile(`(?m)^ *- "?--.*`)
	for name, value := range values {
		keys := []string{name}
		var inner map[string]json.RawMessage
		if json.Unmarshal(value, &inner) == nil {
			for key := range inner {
				keys = append(keys, name+"."+key)
			}
		}
		for _, key := range keys {
			out, err := render(key + "=null")
			isRefused := strings.Contains(out, "missing property") || strings.Contains(out, "set preset")
			for _, argument := range arguments.FindAllString(out, -1) {
				if !strings.Contains(usual, argument+"\n") {
					t.Errorf("without %s: %s", key, argument)
				}
			}
			if err != nil && !isRefused {
				t.Errorf("without %s: %s", key, out)
			}
		}
	}
}

func TestChartRolesAreThoseOfTheCommands(t *testing.T) {
	text, err := os.ReadFile(chart + "/roles.yaml")
	must(t, err)
	var roles map[string]map[string][]rbacv1.PolicyRule
	must(t, yaml.UnmarshalStrict(text, &roles))
	watcher := roles[nodeloss.Account]
	if _, lacking := validation.Covers(slices.Concat(watcher["cluster"], watcher["default"]), nodeloss.Rules); len(lacking) > 0 {
		t.Errorf("the watcher lacks %v", lacking)
	}
	if _, needless := validation.Covers(nodeloss.Rules, watcher["cluster"]); len(needless) > 0 {
		t.Errorf("the watcher does not need %v", needless)
	}
	text, err = os.ReadFile(deploy + "kubernetes/endpoints/rbac.yaml")
	must(t, err)
	shipped := map[string][]rbacv1.PolicyRule{}
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		var role rbacv1.Role
		role.Namespace = "cluster"
		if must(t, yaml.Unmarshal([]byte(document), &role)); len(role.Rules) > 0 {
			shipped[role.Namespace] = role.Rules
		}
	}
	if !reflect.DeepEqual(roles["twok-endpoints"], shipped) {
		t.Errorf("the publisher has %v, and in its manifest %v", roles["twok-endpoints"], shipped)
	}
}

func request[T any](t *testing.T, api *lab.Kubernetes, method, path, body string) (object T) {
	t.Helper()
	answer, err := api.Request(t.Context(), method, path, body)
	must(t, err)
	must(t, json.Unmarshal(answer, &object))
	return object
}

func TestChartInstall(t *testing.T) {
	lab.WantKubernetes(t)
	api, err := lab.StartKubernetes(t.Context(), t.TempDir(), "", os.Stderr)
	must(t, err)
	t.Cleanup(func() { must(t, api.Close()) })
	out, err := helm(t, api.Env, "install", `{preset: rke2, endpoints: {enabled: true}, notifySecret: hook,
 controlPlane: {volumes: [{name: own, emptyDir: {}}], volumeMounts: [{name: own, mountPath: /own}]}}`)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	sets := request[appsv1.DaemonSetList](t, api, http.MethodGet, "/apis/apps/v1/daemonsets", "").Items
	if len(sets) != 3 {
		t.Fatalf("there are %d DaemonSets", len(sets))
	}
	for _, set := range sets { // the credentials are the last thing that a command checks
		cmd := exec.Command(lab.Twok(t), append(set.Spec.Template.Spec.Containers[0].Args, "--check")...)
		cmd.Env = []string{"KUBECONFIG=" + t.TempDir() + "/none"}
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), "there is no such file") {
			t.Errorf("the arguments of %s: %s", set.Name, out)
		}
	}
	checkWorkerPolicy(t, api)
}

func checkWorkerPolicy(t *testing.T, api *lab.Kubernetes) {
	for _, name := range []string{"own", "other"} {
		request[corev1.Node](t, api, http.MethodPost, "/api/v1/nodes", "metadata: {name: "+name+"}")
	}
	request[corev1.Pod](t, api, http.MethodPost, system+"pods", `metadata: {name: watcher}
spec: {nodeName: own, serviceAccountName: twok-watch-worker, containers: [{name: x, image: x}]}`)
	token := request[authenticationv1.TokenRequest](t, api, http.MethodPost, system+"serviceaccounts/twok-watch-worker/token",
		"spec: {boundObjectRef: {apiVersion: v1, kind: Pod, name: watcher}}").Status.Token
	patch := func(node, body string) (int, string) {
		code, answer, err := api.RequestAs(t.Context(), token, http.MethodPatch, "/api/v1/nodes/"+node+"/status", body)
		must(t, err)
		return code, string(answer)
	}
	const annotation = `{"metadata": {"annotations": {"twok/%s": "{}"}}}`
	lab.Until(t, "the policy refuses another Node", func() bool {
		_, answer := patch("other", fmt.Sprintf(annotation, "heartbeat"))
		return strings.Contains(answer, "only its own Node")
	})
	for body, allowed := range map[string]bool{
		fmt.Sprintf(annotation, "heartbeat"):      true,
		fmt.Sprintf(annotation, "lost"):           false,
		`{"metadata": {"labels": {"role": "x"}}}`: false,
		`{"status": {"capacity": {"pods": "1"}}}`: false,
	} {
		if code, answer := patch("own", body); (code == http.StatusOK) != allowed {
			t.Errorf("%s: %s", body, answer)
		}
	}
}
