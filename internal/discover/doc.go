// Package discover finds the members of an etcd cluster of any size, and asks each for its state.
//
//	for _, a := range discover.Cluster(ctx, dialer, []string{"http://127.0.0.1:2379"}) {
//		fmt.Println(a.URL, a.Name, a.Leader, a.Err)
//	}
//
// It only reads, and it needs no leader: each member answers from what it knows itself. A member
// that does not answer within five seconds has an [Answer] with an error.
package discover
