package api

import "context"

// Programs outside the module reach these methods through rejoin.Dialer, so their names stay.

// Mute says whether a client port neither answers nor refuses until ctx ends.
//
// Deprecated: use [Dialer.Unresponsive].
func (d *Dialer) Mute(ctx context.Context, clientURL string) bool {
	return d.Unresponsive(ctx, clientURL)
}

// TellRaft gives a member's Raft a message as if the member had sent it to itself.
//
// Deprecated: use [Dialer.SendRaft].
func (d *Dialer) TellRaft(ctx context.Context, peerURL string, cluster, member, term uint64,
	m RaftMessage) error {
	return d.SendRaft(ctx, peerURL, cluster, member, term, m)
}
