package nodeloss

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"twok/internal/textfile"
)

// boot is what a watcher hands on to the next one, until the machine reboots.
type boot struct {
	ID string `json:"id"`
	// Reached are the addresses that have answered a probe since then.
	Reached []netip.AddrPort `json:"reached,omitempty"`
}

func bootFile(runDir string) string { return filepath.Join(runDir, "boot.json") }

// loadBoot returns a new one after an error too, which only makes the watcher more careful.
func loadBoot(runDir string) (b boot, err error) {
	text, err := textfile.ReadBytes(bootFile(runDir))
	if err == nil && json.Unmarshal(text, &b) == nil && b.ID != "" {
		return b, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	b = boot{ID: newID()}
	return b, errors.Join(err, b.save(runDir))
}

func (b boot) save(runDir string) error {
	text, err := json.Marshal(b)
	if err == nil {
		err = textfile.Replace(bootFile(runDir), text, func(*os.File) error { return nil })
	}
	if err != nil {
		return fmt.Errorf("save the state for this boot: %w", err)
	}
	return nil
}

func newID() string { return rand.Text()[:10] }
