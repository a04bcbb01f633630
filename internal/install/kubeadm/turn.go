package kubeadm

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	turnName   = "twok-apiserver-restart"
	turnPath   = leasesPath + "/" + turnName
	// turnExpiry is longer than a restart and its undoing. It frees the turn of a node that died.
	turnExpiry = 3 * restartTimeout
)

// takeTurn creates a Lease that lets one node at a time restart its apiserver. It fails while
// another node has it.
func takeTurn(ctx context.Context, a api, node string) error {
	held, err := getOptional[struct {
		Metadata struct{ CreationTimestamp time.Time }
		Spec     struct{ HolderIdentity string }
	}](ctx, a, turnPath)
	switch {
	case err != nil:
		return err
	case held == nil:
		_, err = a.do(ctx, http.MethodPost, leasesPath, fmt.Appendf(nil,
			`{"metadata": {"name": %q}, "spec": {"holderIdentity": %q}}`, turnName, node))
		return err
	case held.Spec.HolderIdentity == node:
		return nil
	case time.Since(held.Metadata.CreationTimestamp) > turnExpiry:
		if err := a.delete(ctx, turnPath); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s is restarting its apiserver", held.Spec.HolderIdentity)
}

// endTurn tries for a while, because the client's connection may have ended with the apiserver.
func endTurn(ctx context.Context, a api) error {
	ctx = context.WithoutCancel(ctx)
	return await(ctx, 3*requestTimeout, io.Discard, "the API, to delete the Lease "+turnName,
		func() error { return a.delete(ctx, turnPath) })
}
