package main

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// part is one of several equal shares of the mutants. The zero value has them all.
type part struct{ number, of uint32 }

func (p *part) set(text string) error {
	_, err := fmt.Sscanf(text, "%d-of-%d", &p.number, &p.of)
	if err != nil || p.number == 0 || p.number > p.of {
		return errors.New("give a part from 1-of-N to N-of-N")
	}
	return nil
}

// has goes by the key, so that a mutant stays in its part when the core changes elsewhere.
func (p part) has(key string) bool {
	return p.of == 0 || crc32.ChecksumIEEE([]byte(key))%p.of == p.number-1
}
