package process

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/cri"
)

const (
	// kubeletReaction is how long a kubelet without a back-off needs to start etcd again.
	kubeletReaction = 2 * time.Second
	// startWindow is how long after Start each exit of etcd counts as a part of that start. An etcd
	// that still fails then has a fault of its own, and its exited container is left for people.
	startWindow = time.Minute
)

// Container is how a container runtime knows the etcd of a data directory.
func Container(dataDir string) cri.Container {
	return cri.Container{Name: "etcd", HostPath: dataDir}
}

// endBackOffs keeps the kubelet's back-off from delaying the starts that Start has asked for. The
// exits that it counts are those that the agent or a network partition has caused.
func (s *external) endBackOffs(ctx context.Context) {
	var lastTry time.Time
	for {
		if !clock.Sleep(ctx, s.cfg.PollInterval) {
			return
		}
		s.mu.Lock()
		wanted := s.wanted
		s.mu.Unlock()
		if time.Since(wanted) > startWindow || time.Since(lastTry) < kubeletReaction {
			continue
		}
		if p := s.Process(); p.Running || time.Since(p.Ended) < kubeletReaction {
			continue
		}
		ended, err := cri.EndBackOff(ctx, s.cfg.Runtime, Container(s.cfg.DataDir))
		lastTry = time.Now()
		if err != nil {
			s.log.Warn("the kubelet may start etcd late", zap.Error(err))
		} else if ended {
			s.log.Info("ended the kubelet's back-off for etcd")
		}
	}
}
