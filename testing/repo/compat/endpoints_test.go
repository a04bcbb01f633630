package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"twok/testing/lab"
)

// kubeAPI is as much of an apiserver as twok endpoints asks for, because a real one takes too long
// to build for the gate. Each node has the address 127.0.0.1 and a zone of its own.
type kubeAPI struct {
	t       testing.TB
	url     string
	unready atomic.Bool

	mu      sync.Mutex
	objects map[string][]byte // by path
	version int
}

const slicesPath = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"

// defaultSlice is the EndpointSlice that apiservers maintain for the Service themselves.
const defaultSlice = `{"metadata":{"name":"kubernetes",
"labels":{"kubernetes.io/service-name":"kubernetes"}},
"addressType":"IPv4","ports":[{"name":"https","port":6443,"protocol":"TCP"}],
"endpoints":[{"addresses":["127.0.0.1"],"conditions":{"ready":true}}]}`

func startKubeAPI(t testing.TB) *kubeAPI {
	k := &kubeAPI{t: t, objects: map[string][]byte{}}
	s := httptest.NewUnstartedServer(k)
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // of publishers that are killed
	s.StartTLS()
	t.Cleanup(s.Close)
	k.url = s.URL
	k.put(slicesPath, []byte(defaultSlice))
	return k
}

func kubeconfig(server string) []byte {
	return []byte(`{current-context: x, contexts: [{name: x, context: {cluster: x}}],
clusters: [{name: x, cluster: {server: "` + server + `", insecure-skip-tls-verify: true}}]}`)
}

// flags are those of a node's publisher, whose server is this one.
func (k *kubeAPI) flags(node string) []string {
	config := filepath.Join(k.t.TempDir(), "kubeconfig")
	write(k.t, config, kubeconfig(k.url))
	return []string{"--node", node, "--kubeconfig", config,
		"--port", must(url.Parse(k.url))(k.t).Port()}
}

// put stores an object in a collection, under a new version.
func (k *kubeAPI) put(collection string, object []byte) []byte {
	var fields, meta map[string]json.RawMessage
	var name string
	err := errors.Join(json.Unmarshal(object, &fields), json.Unmarshal(fields["metadata"], &meta),
		json.Unmarshal(meta["name"], &name))
	if err != nil {
		k.t.Errorf("%v: %s", err, object)
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version++
	meta["resourceVersion"] = fmt.Appendf(nil, `"%d"`, k.version)
	fields["metadata"] = must(json.Marshal(meta))(k.t)
	k.objects[collection+"/"+name] = must(json.MarshalIndent(fields, "", "  "))(k.t)
	return k.objects[collection+"/"+name]
}

// slice waits until a node's slice has a text, and returns it.
func (k *kubeAPI) slice(node, text string) (object []byte) {
	k.t.Helper()
	lab.Until(k.t, "the slice of "+node+" has "+text, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		object = k.objects[slicesPath+"/kubernetes-"+node]
		return bytes.Contains(object, []byte(text))
	})
	return object
}

func (k *kubeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the publisher was killed
	}
	switch at := r.URL.Path; {
	case at == "/readyz" && k.unready.Load():
		http.Error(w, "[-]etcd failed: reason withheld", http.StatusInternalServerError)
	case at == "/readyz":
		fmt.Fprint(w, "ok")
	case path.Base(at) == "selfsubjectaccessreviews":
		fmt.Fprint(w, `{"status":{"allowed":true}}`)
	case path.Base(at) == "leases":
		const lease = `{"metadata":{"name":"apiserver-%s","labels":{"kubernetes.io/hostname":%[1]q}},` +
			`"spec":{"holderIdentity":%[1]q,"renewTime":%q}}`
		now := time.Now().Format(time.RFC3339Nano)
		fmt.Fprintf(w, `{"items":[%s,%s]}`, fmt.Sprintf(lease, "a", now), fmt.Sprintf(lease, "b", now))
	case path.Dir(at) == "/api/v1/nodes":
		fmt.Fprintf(w, `{"metadata":{"name":%q,"uid":%[1]q,`+
			`"labels":{"topology.kubernetes.io/zone":"zone-%[1]s"}},`+
			`"status":{"addresses":[{"type":"InternalIP","address":"127.0.0.1"}]}}`, path.Base(at))
	case r.Method == http.MethodPost:
		w.Write(k.put(at, body))
	case r.Method == http.MethodPut:
		w.Write(k.put(path.Dir(at), body))
	default:
		k.serveStored(w, r)
	}
}

func (k *kubeAPI) serveStored(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if r.URL.Path == slicesPath {
		var items [][]byte
		for _, at := range slices.Sorted(maps.Keys(k.objects)) {
			object := k.objects[at]
			if strings.HasPrefix(at, slicesPath) && bytes.Contains(object, []byte("/service-name")) {
				items = append(items, object)
			}
		}
		fmt.Fprintf(w, `{"items":[%s]}`, bytes.Join(items, []byte(",")))
		return
	}
	object, found := k.objects[r.URL.Path]
	if !found {
		http.NotFound(w, r)
		return
	}
	if r.Method == http.MethodDelete {
		delete(k.objects, r.URL.Path)
	}
	w.Write(object)
}

// tourEndpoints makes two publishers write every annotation: b is a witness with further zones, and
// adopts the zones of a, whose server fails.
func tourEndpoints(t *testing.T, twok string, s surface, stored string) {
	k := startKubeAPI(t)
	t.Run("publishers", func(t *testing.T) {
		server := startKubeAPI(t) // of a
		a := append(k.flags("a"), "--port", must(url.Parse(server.url))(t).Port())
		daemon(t, slices.Concat([]string{twok, "endpoints"}, a)...)
		health := daemon(t, slices.Concat([]string{twok, "endpoints", "--fallback"},
			[]string{"--zones", "far,near"}, k.flags("b"))...)
		s.addRoutes(t, "endpoints", health)
		server.unready.Store(true)
		k.slice("a", `"ready": false`)
		s.addJSON(t, "twok endpoints --check",
			printed(t, twok, nil, "endpoints", append(a, "--check")...))
		witness := k.slice("b", "twok/relieved")
		s.addJSON(t, "slice", witness)
		write(t, filepath.Join(stored, "endpoints", "slice.json"), witness)
	})
	k.put(slicesPath, []byte(defaultSlice))
	s.addJSON(t, "twok endpoints --remove",
		printed(t, twok, nil, "endpoints", append(k.flags("a"), "--remove")...))
}

// A publisher adopts the zones that a released one has noted, when that one's server is not ready.
// The publisher of the slice's own node keeps each annotation as it was.
func TestStoredSlices(t *testing.T) {
	t.Parallel()
	eachReleaseWith(t, "endpoints", func(t *testing.T, dir string) {
		stored := must(os.ReadFile(filepath.Join(dir, "stored", "endpoints", "slice.json")))(t)
		k := startKubeAPI(t)
		k.put(slicesPath, bytes.ReplaceAll(stored, []byte(": true"), []byte(": false")))
		daemon(t, append([]string{lab.Twok(t), "endpoints"}, k.flags("a")...)...)
		for _, zone := range []string{"far", "near", "zone-b"} {
			k.slice("a", `"`+zone+`"`)
		}

		daemon(t, append([]string{lab.Twok(t), "endpoints", "--fallback", "--zones", "near,far"},
			k.flags("b")...)...)
		now := values(t, k.slice("b", `"ready": true`))
		for at, was := range values(t, stored) {
			noted := strings.HasPrefix(at, ".metadata.annotations.") ||
				strings.HasPrefix(at, ".metadata.labels.")
			if counter := strings.HasSuffix(at, "twok/beat"); noted && (now[at] == was) == counter {
				t.Errorf("%s was %s, and is written again as %s", at, was, now[at])
			}
		}
	})
}
