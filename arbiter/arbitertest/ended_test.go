package arbitertest

import (
	"errors"
	"testing"
	"time"

	"twok/arbiter"
)

func TestCurrent(t *testing.T) {
	Run(t, func(*testing.T) Fixture {
		return broken(NewMemory(), func(c *Client) arbiter.Register { return arbiter.Current(c) })
	})
}

// An ended record is none: it reads as absent, and whoever creates the next one replaces it, once.
func TestEnded(t *testing.T) {
	m := NewMemoryContentTags()
	m.Put(arbiter.Ended("5f0cafe", "eve@host", time.Unix(1_767_322_900, 0)))
	if b, _ := m.Get(); string(b) != `{"format":"twok-record-ended","record":"5f0cafe","by":"eve@host","at":"2026-01-02T03:01:40Z"}`+"\n" {
		t.Errorf("%s", b)
	}
	one, two := arbiter.Current(m.Client()), arbiter.Current(m.Client())
	read := func(r arbiter.Register, want string, exists bool) arbiter.Version {
		t.Helper()
		b, v, err := r.Read(t.Context())
		if err != nil || string(b) != want || v.Exists() != exists {
			t.Errorf("%q %v %v", b, v, err)
		}
		return v
	}
	read(one, "", false)
	read(two, "", false)
	if err := one.CompareAndSwap(t.Context(), arbiter.Absent, []byte("one")); err != nil {
		t.Error(err)
	}
	if err := two.CompareAndSwap(t.Context(), arbiter.Absent, []byte("two")); !errors.Is(err, arbiter.ErrConflict) {
		t.Errorf("created twice: %v", err)
	}
	v := read(two, "one", true)
	if err := two.CompareAndSwap(t.Context(), arbiter.Absent, []byte("two")); !errors.Is(err, arbiter.ErrConflict) {
		t.Errorf("created over a living record: %v", err)
	}
	if err := two.CompareAndSwap(t.Context(), v, []byte("two")); err != nil {
		t.Error(err)
	}
}
