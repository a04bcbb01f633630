package scenario

import (
	"fmt"
	"slices"
)

// GateSeed is the seed of the gate, unless another is given.
const GateSeed = 1

// gate has each kind of fault of testing/chaos/README.md, in that order.
var gate = []string{
	"cut-both/pair/3.5/serve/supervise",
	"cut-one-way/leader/3.6/s3/signal",
	"far/pair/3.7/serve/supervise",
	"isolated/leader/3.7/serve/signal",
	"store-mute/pair/3.6/serve/signal",
	"store-lies-probe/pair/3.7/serve/supervise",
	"front-swallows/pair/3.7/serve/signal",
	"past-grown/pair/3.6/serve/signal",
	"site-loss/leader/3.6/etcd/supervise",
	"etcd-freeze/leader/3.7/s3/supervise",
	"agent-kill/follower/3.5/etcd/signal",
	"both-down-one-back/leader/3.7/serve/signal",
	"wiped/follower/3.5/serve/supervise",
	"disk-full/follower/3.6/serve/supervise",
	"power-loss-all-xfs/follower/3.6/serve/supervise",
	"sick-disk/pair/3.6/serve/signal",
	"sick-process/leader/3.7/serve/supervise",
	"sick-network/leader/3.5/serve/supervise",
	"sick-full-link/follower/3.7/serve/signal",
	"auth/pair/3.7/etcd/supervise",
	"snapshot/pair/3.5/s3/supervise",
	"survivor-destroyed/follower/3.7/serve/supervise",
	"drain/leader/3.6/serve/supervise",
	"step-claim-append-before/leader/3.5/serve/signal",
	"step-live-send-removal-after/follower/3.6/serve/signal",
	"step-return-promote-after/follower/3.7/etcd/supervise",
	"step-token-write-token-before/leader/3.6/s3/supervise",
	"F14/pair/3.7/s3/signal",
	"F20/follower/3.6/serve/signal",
	"F24/follower/3.6/serve/supervise",
}

// Gate is the short selection that every commit has to pass.
func Gate() ([]Cell, error) {
	all := Matrix()
	var cells []Cell
	for _, name := range gate {
		i := slices.IndexFunc(all, func(c Cell) bool { return c.Name() == name })
		if i < 0 {
			return nil, fmt.Errorf("the gate's scenario %s is no cell of the matrix", name)
		}
		cells = append(cells, all[i])
	}
	return cells, nil
}

// Part returns every Mth cell for a share such as N-of-M. A scenario mostly waits, so the parts can
// be played at the same time.
func Part(cells []Cell, share string) (part []Cell, err error) {
	var n, of int
	if _, err := fmt.Sscanf(share+"\n", "%d-of-%d\n", &n, &of); err != nil || n < 1 || n > of {
		return nil, fmt.Errorf("the part %q is not of the form 2-of-3", share)
	}
	for i := n - 1; i < len(cells); i += of {
		part = append(part, cells[i])
	}
	return part, nil
}
