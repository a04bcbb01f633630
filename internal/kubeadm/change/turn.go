package change

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
)

// A Lease lets one node at a time restart its apiserver. It is never changed, only created and
// deleted, so its UID stands for its holder and its age.

// turnExpiry frees the turn of a node that has died. A restart begins in the first third of it, so
// that the rest is enough for that restart and its undoing.
const turnExpiry = 3 * RestartTimeout

// turn is what the Lease means to a node.
type turn int

const (
	turnFree turn = iota
	turnTaken
	turnMine
	// turnOver has to be deleted before this node may restart: it has expired, or it is the node's
	// own and too old to begin with.
	turnOver
)

func turnOf(lease *kube.Lease, self string, now time.Time) turn {
	switch {
	case lease == nil:
		return turnFree
	case lease.Spec.Holder == self && now.Sub(lease.Meta.CreationTimestamp.Time) < RestartTimeout:
		return turnMine
	case lease.Spec.Holder == self, now.Sub(lease.Meta.CreationTimestamp.Time) > turnExpiry:
		return turnOver
	}
	return turnTaken
}

func createTurn(ctx context.Context, a facts.API, self string) error {
	var lease kube.Lease
	lease.Meta.Name = facts.TurnName
	lease.Spec.Holder = self
	return kube.Send(ctx, a.Client, http.MethodPost, kube.SystemLeasesPath, lease)
}

// deleteTurn spares a Lease that another node has created since this one was read.
func deleteTurn(ctx context.Context, a facts.API, lease *kube.Lease) error {
	return a.Delete(ctx, facts.TurnPath, kube.OnlyThis(lease.Meta))
}

// TakeTurn fails while another node has the turn.
func TakeTurn(ctx context.Context, a facts.API, self string) error {
	lease, err := kube.GetOptional[kube.Lease](ctx, a.Client, facts.TurnPath)
	if err != nil {
		return err
	}
	switch turnOf(lease, self, time.Now()) {
	case turnMine:
		return nil
	case turnTaken:
		return fmt.Errorf("%s is restarting its apiserver", lease.Spec.Holder)
	case turnOver:
		if err := deleteTurn(ctx, a, lease); err != nil {
			return err
		}
	}
	return createTurn(ctx, a, self)
}

// EndTurn deletes the Lease if it is this node's.
func EndTurn(ctx context.Context, a facts.API, self string) error {
	lease, err := kube.GetOptional[kube.Lease](ctx, a.Client, facts.TurnPath)
	if err != nil || lease == nil || lease.Spec.Holder != self {
		return err
	}
	return deleteTurn(ctx, a, lease)
}
