package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
)

// addressInterval limits the writes of the state file for a store whose addresses keep changing.
const addressInterval = time.Minute

// keepArbiterAddresses saves the arbiter's addresses until ctx ends. A survivor needs the record to
// start, and its name servers may need this etcd (P38).
func (a *Agent) keepArbiterAddresses(ctx context.Context) {
	for wait := time.Second; clock.Sleep(ctx, wait); {
		changed, err := a.stateFile.SetArbiterAddresses(arbiter.Addresses())
		if err != nil {
			a.log.Warn("the arbiter's addresses could not be stored", zap.Error(err))
		}
		wait = time.Second
		if changed {
			wait = addressInterval
		}
	}
}
