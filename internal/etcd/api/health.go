package api

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Alarms sorts what a member reports in its status: whether the database is full, and every other
// alarm or error. The lack of a leader is neither.
func Alarms(st *pb.StatusResponse) (noSpace bool, others []string) {
	for _, e := range st.Errors {
		switch {
		case strings.Contains(e, pb.AlarmType_NOSPACE.String()):
			noSpace = true
		case e != rpctypes.ErrNoLeader.Error():
			others = append(others, strings.Join(strings.Fields(e), " "))
		}
	}
	return noSpace, others
}

// Unresponsive says whether a client port neither answers nor refuses until ctx ends. That is how
// etcd's port behaves from its start until it has had a leader: it is bound, and nobody accepts.
func (d *Dialer) Unresponsive(ctx context.Context, clientURL string) bool {
	u, err := url.Parse(clientURL)
	if err != nil {
		return false
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", u.Host)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		err = d.greet(conn, u)
	}
	var timeout net.Error
	return err != nil && (ctx.Err() != nil || errors.As(err, &timeout) && timeout.Timeout())
}

// greet waits for the first answer on a new connection to a client port.
func (d *Dialer) greet(conn net.Conn, u *url.URL) error {
	if u.Scheme == "https" {
		cfg := &tls.Config{MinVersion: tls.VersionTLS12}
		if d.ClientTLS != nil {
			cfg = WithRoots(d.ClientTLS, d.ClientRoots).Clone()
		}
		cfg.ServerName = u.Hostname()
		return tls.Client(conn, cfg).Handshake()
	}
	request := "GET /version HTTP/1.1\r\nHost: " + u.Host + "\r\n\r\n"
	if _, err := io.WriteString(conn, request); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

// HasQuorum says whether the member at a peer port has made a linearizable read before ctx ended.
// etcd makes one for each question about a downgrade, and asks for no user there. False proves
// nothing.
func (d *Dialer) HasQuorum(ctx context.Context, peerURL string) bool {
	return d.getOK(ctx, peerURL, "/downgrade/enabled", nil) == nil
}
