package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// RaftMessage is a message of Raft without any data.
type RaftMessage uint64

// The numbers are those of raftpb.MessageType.
const (
	// TransferLeader does nothing at a follower without a leader, but for the term that it brings.
	TransferLeader RaftMessage = 13
	// TimeoutNow makes a follower call an election at once, without asking whether it would win.
	TimeoutNow RaftMessage = 14
)

// SendRaft gives a member's Raft a message as if the member had sent it to itself, through its peer
// port. It says only whether the member took it. The term must be exact: Raft ignores an earlier
// one.
func (d *Dialer) SendRaft(ctx context.Context, peerURL string, cluster, member, term uint64,
	m RaftMessage) error {
	var body []byte
	for i, v := range []uint64{uint64(m), member, member, term} { // type, to, from, term
		body = protowire.AppendTag(body, protowire.Number(i+1), protowire.VarintType)
		body = protowire.AppendVarint(body, v)
	}
	return d.PostRaft(ctx, peerURL, cluster, body)
}

// PostRaft gives a member's Raft an encoded raftpb.Message. It says only whether the member took
// it, which is before anything is saved.
func (d *Dialer) PostRaft(ctx context.Context, peerURL string, cluster uint64, body []byte) error {
	b, code, err := d.peerRequest(ctx, http.MethodPost, peerURL, "/raft", body, raftHeader(cluster))
	if err == nil && code != http.StatusNoContent {
		err = fmt.Errorf("peer port %s/raft: HTTP status %d: %s", peerURL, code, bytes.TrimSpace(b))
	}
	return err
}

// HasRemoved says whether the etcd at peerURL has applied the removal of a member. It asks for that
// member's Raft stream, which etcd answers with 410 Gone from then on. The request names no
// receiver, so etcd refuses it before that too, and no stream is ever opened.
func (d *Dialer) HasRemoved(ctx context.Context, peerURL string,
	cluster, member uint64) (bool, error) {
	path := "/raft/stream/message/" + strconv.FormatUint(member, 16)
	_, code, err := d.peerRequest(ctx, http.MethodGet, peerURL, path, nil, raftHeader(cluster))
	return code == http.StatusGone, err
}

// ResetAppendStream makes a leader drop the appends that it has queued for a member. It asks for
// that member's stream of appends, which ends the one that there is, and hangs up. The member
// connects again by itself. To Raft that is a loss of messages, and no message is sent.
func (d *Dialer) ResetAppendStream(ctx context.Context, leaderURL string,
	cluster, leader, member uint64) error {
	return d.resetStream(ctx, leaderURL, "msgapp", cluster, leader, member)
}

// ResetMessageStream does the same to the stream of the heartbeats, which also has the appends
// while their own stream is not open.
func (d *Dialer) ResetMessageStream(ctx context.Context, leaderURL string,
	cluster, leader, member uint64) error {
	return d.resetStream(ctx, leaderURL, "message", cluster, leader, member)
}

func (d *Dialer) resetStream(ctx context.Context, leaderURL, stream string,
	cluster, leader, member uint64) error {
	path := "/raft/stream/" + stream + "/" + strconv.FormatUint(member, 16)
	target := strings.TrimSuffix(leaderURL, "/") + path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return fmt.Errorf("peer port %s: %w", leaderURL, err)
	}
	req.Header = raftHeader(cluster)
	req.Header.Set("X-Raft-To", strconv.FormatUint(leader, 16))
	resp, err := d.http().Do(req)
	if err != nil {
		return fmt.Errorf("peer port: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("peer port %s: HTTP status %d for a stream", leaderURL, resp.StatusCode)
	}
	return errors.Join(err, resp.Body.Close())
}

func raftHeader(cluster uint64) http.Header {
	return http.Header{
		"Content-Type":      {"application/protobuf"},
		"X-Etcd-Cluster-Id": {strconv.FormatUint(cluster, 16)},
		// The oldest etcd that this is for. Every later one takes messages from it.
		"X-Server-Version": {"3.5.0"}, "X-Min-Cluster-Version": {"3.0.0"},
	}
}
