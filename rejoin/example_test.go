package rejoin_test

import (
	"context"
	"log"

	"go.uber.org/zap"

	"twok/rejoin"
	"twok/walsurgery"
)

// A member that was removed becomes a learner of the survivor, and keeps its log. Its etcd is
// stopped, and its log is known to be a prefix of the survivor's.
func Example() {
	ctx := context.Background()
	survivor := &rejoin.Survivor{
		Dialer:     &rejoin.Dialer{},
		ClientURLs: []string{"http://10.0.0.1:2379"},
		PeerURLs:   []string{"http://10.0.0.1:2380"},
	}
	const walDir = "/var/lib/etcd/member/wal"
	own, err := walsurgery.ReadMetadata(walDir)
	if err != nil {
		log.Fatal(err)
	}
	site := rejoin.Site{ID: own.MemberID, PeerURLs: []string{"http://10.0.0.2:2380"}}
	list, err := survivor.List(ctx, site)
	if err != nil {
		log.Fatal(err)
	}
	if list.Self != rejoin.NotListed {
		return // still a member
	}
	id, err := survivor.AddLearner(ctx, site)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := walsurgery.RewriteID(zap.NewNop(), walDir, id); err != nil {
		log.Fatal(err)
	}
	// Now start etcd, call survivor.Compare until the hashes are equal, and then survivor.Promote.
}
