package agent

import (
	"testing"
	"time"
)

// TestLogLimiter: a repeated text is logged at growing intervals, another one at once.
func TestLogLimiter(t *testing.T) {
	var e logLimiter
	now := time.Unix(0, 0)
	logged, counted := 0, 0
	for range 36_000 { // an hour, ten times a second
		if n, ok := e.allow("x", now); ok {
			logged++
			counted += n
		}
		now = now.Add(100 * time.Millisecond)
	}
	if logged < 10 || logged > 25 {
		t.Errorf("logged %d times in an hour", logged)
	}
	if counted < 30_000 {
		t.Errorf("only %d repetitions were counted", counted)
	}
	if _, ok := e.allow("y", now); !ok {
		t.Error("a new text was held back")
	}
	now = now.Add(logForgetAfter + time.Second)
	if n, ok := e.allow("x", now); !ok || n != 0 {
		t.Errorf("after a long silence: %d, %t", n, ok)
	}
	for i := range 10 * maxLogTexts {
		if _, ok := e.allow(time.Duration(i).String(), now); !ok {
			t.Fatalf("text %d was held back", i)
		}
	}
	if len(e.texts) > maxLogTexts {
		t.Errorf("%d texts are kept", len(e.texts))
	}
}
