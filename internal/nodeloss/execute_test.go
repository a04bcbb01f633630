package nodeloss

import (
	"net/http"
	"testing"
	"time"

	"go.uber.org/zap"

	"twok/internal/kube"
)

func TestWriteWaitsAsTheAPIAsks(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{
		0: firstRewrite, 4 * time.Second: 4 * time.Second, time.Hour: 10 * time.Second} {
		e := executor{errors: &errorLog{log: zap.NewNop()}, failures: map[actKey]failure{}}
		a := act{kind: markNode, object: nodeNamed("a")}
		before := time.Now()
		e.finish(a, &kube.StatusError{Code: http.StatusTooManyRequests, RetryAfter: asked})
		at := e.failures[a.key()].retryAt
		if at.Before(before.Add(want)) || at.After(time.Now().Add(want)) {
			t.Errorf("asked for %v, and waits %v", asked, at.Sub(before))
		}
	}
}
