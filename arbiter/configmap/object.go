package configmap

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"twok/arbiter"
)

// object is the ConfigMap of a register.
type object corev1.ConfigMap

// decode checks that a whole answer is this ConfigMap in a usable version.
func (r *Register) decode(a answer) (object, error) {
	var o object
	dec := json.NewDecoder(bytes.NewReader(a.body))
	if err := dec.Decode(&o); err != nil {
		return o, fmt.Errorf("the response is not a ConfigMap: %w; "+checkServer, err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return o, errors.New("the response has extra data after the ConfigMap; " + checkServer)
	}
	m := o.ObjectMeta
	switch {
	case o.Kind != "ConfigMap", o.APIVersion != "v1", m.Namespace != r.namespace, m.Name != r.name:
		return o, fmt.Errorf("the response is %.40q %.40q %.80q in %.80q; "+checkServer,
			o.APIVersion, o.Kind, m.Name, m.Namespace)
	case !decimal(m.ResourceVersion):
		return o, fmt.Errorf("resourceVersion %.40q is not a positive number; compare-and-swap needs one",
			m.ResourceVersion)
	case !validUID(string(m.UID)):
		return o, fmt.Errorf("UID %.80q is not valid", m.UID)
	}
	return o, nil
}

// value looks the key up in data, then in binaryData; ok is false if neither has it.
func (o object) value(key string) (value []byte, ok bool) {
	if text, ok := o.Data[key]; ok {
		return []byte(text), true
	}
	value, ok = o.BinaryData[key]
	if ok && value == nil {
		value = []byte{}
	}
	return value, ok
}

// version names the object by its UID too.
func (o object) version() arbiter.Version {
	return arbiter.At(o.ResourceVersion + "@" + string(o.UID))
}

// split is the reverse of version. ok is false for a tag that no read can have given (R2).
func split(v arbiter.Version) (resourceVersion, uid string, ok bool) {
	resourceVersion, uid, ok = strings.Cut(v.Tag(), "@")
	return resourceVersion, uid, ok && decimal(resourceVersion) && validUID(uid)
}

// decimal accepts a positive number as the apiserver writes it. "" and "0" would mean "any".
func decimal(s string) bool {
	return s != "" && len(s) <= 20 && s[0] != '0' && strings.Trim(s, "0123456789") == ""
}

func validUID(uid string) bool {
	return uid != "" && len(uid) <= 128 && strings.Trim(uid, lettersDigits+"-") == ""
}

// content is the key's part of a ConfigMap (R8). A null removes it from the other map.
func content(key string, value []byte, patch bool) map[string]any {
	here := "data"
	there := "binaryData"
	var v any = string(value)
	if !utf8.Valid(value) {
		here, there = there, here
		v = value // a []byte is base64 in JSON
	}
	m := map[string]any{here: map[string]any{key: v}}
	if patch {
		m[there] = map[string]any{key: nil}
	}
	return m
}

// mergePatch is the JSON merge patch (RFC 7396) of a swap.
func mergePatch(key, resourceVersion, uid string, value []byte) ([]byte, error) {
	m := content(key, value, true)
	m["metadata"] = map[string]string{"resourceVersion": resourceVersion, "uid": uid}
	return json.Marshal(m)
}

// createBody encodes a whole ConfigMap, for a POST.
func (r *Register) createBody(value []byte) ([]byte, error) {
	m := content(r.key, value, false)
	m["apiVersion"] = "v1"
	m["kind"] = "ConfigMap"
	m["metadata"] = map[string]string{"namespace": r.namespace, "name": r.name}
	return json.Marshal(m)
}
