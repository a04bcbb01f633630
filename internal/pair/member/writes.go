package member

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// ownKeys is the prefix of the keys that twok writes.
const ownKeys = "/twok/"

// writesWindow bounds the search for the newest write of a client, because a claim waits for it. A
// log that ends with so many other entries counts as if the one before them were a client's.
const writesWindow = 4096

// writesOf reads failover.Data.Writes (P36).
func writesOf(log *walsurgery.Log, d failover.Data) (w failover.Writes, err error) {
	sum := log.Summary()
	w.CommitTerm, _ = log.Term(d.Committed()) // zero: nothing is committed
	w.OwnVote = sum.Vote == d.Member
	for e := range log.Changes() {
		removesSelf := e.Change.Type == walsurgery.RemoveNode && e.Change.NodeID == d.Member
		if removesSelf && e.Index <= d.Committed() {
			w.RemovalTerm = e.Term
			break
		}
	}
	end := d.Last.Index + 1
	for n := uint64(8); sum.First.Index != 0 && end > sum.First.Index; n *= 2 {
		if n > writesWindow/2 {
			term, _ := log.Term(end - 1) // the log has that entry
			w.Newest = arbiter.Position{Index: end - 1, Term: term}
			break
		}
		begin := max(sum.First.Index, end-min(n, end))
		if w.Newest, err = newestWrite(log, begin, end); w.Newest.Index != 0 || err != nil {
			break
		}
		end = begin
	}
	return w, err
}

// newestWrite searches the entries begin to end-1.
func newestWrite(log *walsurgery.Log, begin, end uint64) (at arbiter.Position, err error) {
	for e := range log.From(begin) {
		if e.Index >= end {
			break
		}
		if e.Err != nil && !errors.Is(e.Err, walsurgery.ErrUnexpectedFormat) {
			return at, fmt.Errorf("look for the newest write: %w", e.Err)
		}
		if e.Kind == walsurgery.KindNormal && isClientWrite(e.Data) {
			at = arbiter.Position{Index: e.Index, Term: e.Term}
		}
	}
	return at, nil
}

// isClientWrite says whether a payload may change a user's keys or etcd's users. Leases, alarms and
// compactions do not count: etcd and twok write those by themselves, and they hold no data. What
// cannot be decoded counts.
func isClientWrite(payload []byte) bool {
	r, err := DecodeRequest(payload)
	if r == nil {
		return err != nil || ChangesV2Data(payload)
	}
	changesAuth := r.AuthEnable != nil || r.AuthDisable != nil || r.AuthUserAdd != nil ||
		r.AuthUserDelete != nil || r.AuthUserChangePassword != nil || r.AuthUserGrantRole != nil ||
		r.AuthUserRevokeRole != nil || r.AuthRoleAdd != nil || r.AuthRoleDelete != nil ||
		r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
	return changesAuth || writesUserKey(r.Put, r.DeleteRange, r.Txn)
}

func writesUserKey(put *pb.PutRequest, del *pb.DeleteRangeRequest, txn *pb.TxnRequest) bool {
	isOwn := func(key []byte) bool { return bytes.HasPrefix(key, []byte(ownKeys)) }
	switch {
	case put != nil:
		return !isOwn(put.Key)
	case del != nil:
		return !isOwn(del.Key) || len(del.RangeEnd) > 0 && !isOwn(del.RangeEnd)
	}
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()),
		func(op *pb.RequestOp) bool {
			return writesUserKey(op.GetRequestPut(), op.GetRequestDeleteRange(), op.GetRequestTxn())
		})
}
