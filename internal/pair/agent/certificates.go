package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/paircert"
)

// renewCertificates keeps those valid that `twok pair` has issued, if there are any.
func (a *Agent) renewCertificates(ctx context.Context) {
	for goesOn := true; goesOn; goesOn = clock.Sleep(ctx, time.Hour) {
		renewed, err := paircert.Installed.Renew(time.Now())
		a.warnAtTimes("etcd's certificates were not renewed", err)
		for _, port := range renewed {
			a.log.Info("renewed etcd's certificate", zap.String("port", string(port)))
		}
	}
}
