package lostwrites

import (
	"context"
	"crypto/tls"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// Survivor says how the etcd with the other history is reached.
type Survivor struct {
	URLs           []string
	TLS            *tls.Config // nil: plain text
	User, Password string      // empty: no login
}

// CompareWith connects to the survivor, and runs [Listing.Compare].
func (l *Listing) CompareWith(ctx context.Context, s Survivor) error {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: s.URLs, TLS: s.TLS, Username: s.User, Password: s.Password,
		Logger: zap.NewNop(), DialTimeout: 10 * time.Second, Context: ctx,
		DialOptions: []grpc.DialOption{grpc.WithNoProxy()}, // a proxy is for the arbiter
	})
	if err != nil {
		return err
	}
	defer client.Close()
	return l.Compare(ctx, client)
}
