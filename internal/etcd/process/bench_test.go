package process

import (
	"testing"

	"twok/testing/lab"
)

// What a poll costs with etcd known, and a search of all processes.
func BenchmarkProcess(b *testing.B) {
	s := lab.NewNode(b, "3.7")
	s.Start()
	s.Serving()
	e, err := NewSignal(Config{DataDir: s.DataDir})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("known", func(b *testing.B) {
		for b.Loop() {
			if !e.Process().Running {
				b.Fatal("not found")
			}
		}
	})
	b.Run("search", func(b *testing.B) {
		for b.Loop() {
			if ps, err := e.(*external).finder.scan(); err != nil || len(ps) != 1 {
				b.Fatal(ps, err)
			}
		}
	})
}
