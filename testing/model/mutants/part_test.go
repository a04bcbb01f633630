package main

import (
	"fmt"
	"testing"
)

func TestEachMutantIsInOnePart(t *testing.T) {
	for key := range 100 {
		found := 0
		for _, text := range []string{"0-of-3", "1-of-3", "2-of-3", "3-of-3", "4-of-3", "half"} {
			var p part
			if p.set(text) == nil && p.has(fmt.Sprint(key)) {
				found++
			}
		}
		if found != 1 {
			t.Errorf("the key %d is in %d parts", key, found)
		}
	}
}
