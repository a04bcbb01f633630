package httpcas

import (
	"fmt"
	"sync"
	"time"
)

const (
	// trialName is the temporary file of a key that no client can write.
	trialName = tempPrefix + "healthz"
	// trialInterval bounds the writes that /healthz causes, because it needs no credentials.
	trialInterval = time.Second
	// trialTimeout is how long a disk may take for one small file before it counts as frozen.
	trialTimeout = 2 * time.Second
)

// writeTrial is the latest test of the disk.
type writeTrial struct {
	mu    sync.Mutex
	began time.Time
	done  chan struct{} // closed when err is set; nil: there was none
	err   error
}

// whyUnhealthy returns why the store would not take a value now. A read does not show that.
func (s *store) whyUnhealthy() error {
	if err := s.usable(); err != nil {
		return err
	}
	t := &s.trial
	began, done := s.beginTrial()
	select {
	case <-done:
	case <-time.After(time.Until(began.Add(trialTimeout))):
	}
	if !isClosed(done) {
		return fmt.Errorf("its disk has not finished a write for %v",
			time.Since(began).Round(time.Second))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return fmt.Errorf("its disk is not writable: %w", t.err)
	}
	return nil
}

// beginTrial returns the trial that is under way or recent, or else a new one.
func (s *store) beginTrial() (began time.Time, done <-chan struct{}) {
	t := &s.trial
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done != nil && (time.Since(t.began) < trialInterval || !isClosed(t.done)) {
		return t.began, t.done
	}
	ended := make(chan struct{})
	t.began = time.Now()
	t.done = ended
	go func() {
		err := s.write(trialName, []byte("twok-arbiter-trial\n"))
		t.mu.Lock()
		defer t.mu.Unlock()
		t.err = err
		close(ended)
	}()
	return t.began, ended
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
