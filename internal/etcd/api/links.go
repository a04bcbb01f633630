package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
)

// Links is what a member's metrics say of its Raft connections. etcd notices a connection that has
// gone silent after five seconds.
type Links struct {
	Active    []uint64 // the members with which it has a connection
	Snapshots []uint64 // the members to which it is sending a snapshot
}

// Links reads that from /metrics at a client port.
func (d *Dialer) Links(ctx context.Context, clientURL string) (Links, error) {
	return readMetrics(ctx, d, clientURL, parseLinks)
}

var linkSeries = regexp.MustCompile(`^etcd_network_(active_peers|snapshot_send_inflights_total)` +
	`\{.*(?:Remote|To)="([0-9a-f]+)".*\} (\S+)`)

func parseLinks(metrics io.Reader) (links Links, err error) {
	lines := bufio.NewScanner(metrics)
	for lines.Scan() {
		m := linkSeries.FindStringSubmatch(lines.Text())
		if m == nil {
			continue
		}
		id, err := strconv.ParseUint(m[2], 16, 64)
		if err != nil {
			return links, err
		}
		value, err := strconv.ParseFloat(m[3], 64)
		switch {
		case err != nil:
			return links, err
		case value > 0 && m[1] == "active_peers":
			links.Active = append(links.Active, id)
		case value > 0:
			links.Snapshots = append(links.Snapshots, id)
		}
	}
	if err := lines.Err(); err != nil || len(links.Active) > 0 {
		return links, err
	}
	// Metrics under other names must not pass for a member without links.
	return links, fmt.Errorf("etcd_network_active_peers lists no member")
}
