package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/invitation"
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

// answerInvitations gives the pair's secrets to a machine that `twok pair init` has invited.
func (a *Agent) answerInvitations(ctx context.Context) {
	for clock.Sleep(ctx, invitation.Interval) {
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := invitation.Answer(call, a.local, paircert.Installed, time.Now())
		cancel()
		if ctx.Err() == nil {
			a.warnAtTimes("the invitation cannot be answered", err)
		}
	}
}
