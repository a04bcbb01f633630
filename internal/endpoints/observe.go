package endpoints

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// simulate returns the writes of the next rounds, if each succeeds and nothing else changes.
func simulate(cfg Config, h history, v view) (all []write) {
	for range 3 * maxBurst {
		var p plan
		p, h = decide(cfg, h, v)
		if len(p.writes) == 0 {
			break
		}
		for _, w := range p.writes {
			// Only the last state of each object is of interest, and not the steps that lead to it.
			all = append(slices.DeleteFunc(all, func(o write) bool { return o.name() == w.name() }), w)
			v = v.after(w)
		}
	}
	return all
}

// after returns the view that a write would lead to.
func (v view) after(w write) view {
	if w.legacy != nil {
		v.legacy = w.legacy
		return v
	}
	name := w.slice.Meta.Name
	v.slices = where(v.slices, func(s slice) bool { return s.Meta.Name != name })
	if w.slice.inService() {
		v.slices = slices.Concat(v.slices, []slice{*w.slice})
	}
	if name == serviceName {
		v.defaultSlice = w.slice
	}
	return v
}

// print writes the simulated objects as YAML, each time that they differ from the last ones.
func (p *Publisher) print(v view) error {
	if !v.defaultSliceRead {
		return nil // such a round leaves the default objects out
	}
	var text strings.Builder
	for _, w := range simulate(p.cfg, p.history, v) {
		_, _, _, body, err := w.encode()
		if err == nil {
			body, err = yaml.JSONToYAML(body)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(&text, "---\n# would be written, because %s\n%s", w.why, body)
	}
	if text.String() == p.printed {
		return nil
	}
	p.printed = text.String()
	_, err := io.WriteString(p.out, p.printed)
	return err
}
