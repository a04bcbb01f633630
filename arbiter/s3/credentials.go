package s3

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"

	"twok/arbiter"
	"twok/internal/textfile"
)

const (
	// issuerTimeout ends a request for credentials. The SDK has no limit, and makes no second
	// request while one hangs.
	issuerTimeout = 20 * time.Second
	// renewLimit ends a renewal, with the SDK's retries.
	renewLimit = 2 * time.Minute
	// refusalRenewInterval is how often a refusal by the store may cause a renewal.
	refusalRenewInterval = 10 * time.Second
)

// loadChain reads the AWS configuration. The services that issue credentials are dialled as the
// store is.
func loadChain() (aws.Config, error) {
	err := textfile.CheckLimit(
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
		os.Getenv("AWS_CA_BUNDLE"), os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
		os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"))
	if err != nil {
		return aws.Config{}, err
	}
	client := awshttp.NewBuildableClient().WithTimeout(issuerTimeout).WithTransportOptions(
		func(t *http.Transport) {
			t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, issuerTimeout)
				defer cancel()
				return arbiter.Dial(ctx, address)
			}
		})
	return config.LoadDefaultConfig(context.Background(), config.WithHTTPClient(client),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }))
}

// keeper has credentials ready before a call needs them (R10). The SDK alone renews them when they
// have expired, within the call, and that call may be the claim.
type keeper struct {
	chain aws.CredentialsProvider

	mu        sync.Mutex
	last      aws.Credentials // the last good ones
	renewAt   time.Time       // the middle of their life
	rejected  bool            // the store has refused them
	refusedAt time.Time
	renewal   *renewal // under way, or nil
	failure   error    // of the last renewal
}

// renewal is one question to the chain. No call owns it, so no deadline of a call ends it.
type renewal struct {
	began time.Time
	done  chan struct{}
}

// Retrieve implements aws.CredentialsProvider.
func (k *keeper) Retrieve(ctx context.Context) (aws.Credentials, error) {
	k.mu.Lock()
	last := k.last
	good := last.HasKeys() && !last.Expired() && !k.rejected
	if k.renewal == nil && (!good || last.CanExpire && time.Now().After(k.renewAt)) {
		k.renewal = &renewal{time.Now(), make(chan struct{})}
		k.rejected = false
		go k.renew(k.renewal)
	}
	r := k.renewal
	k.mu.Unlock()
	if good {
		return last, nil
	}
	// The SDK calls some credentials expired minutes early, and AWS takes an instance's for longer
	// while it cannot issue new ones. So the store decides about the old ones.
	var useOld <-chan time.Time
	if last.HasKeys() {
		useOld = halfTime(ctx, r.began)
	}
	select {
	case <-r.done:
	case <-useOld:
	case <-ctx.Done():
		return aws.Credentials{}, fmt.Errorf("the AWS credential chain has returned no credentials "+
			"yet (%w): %w",
			arbiter.ErrPending, ctx.Err())
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.last.HasKeys() {
		return aws.Credentials{}, k.failure
	}
	return k.last, nil
}

func (k *keeper) renew(r *renewal) {
	ctx, cancel := context.WithTimeout(context.Background(), renewLimit)
	defer cancel()
	if cache, ok := k.chain.(*aws.CredentialsCache); ok {
		cache.Invalidate()
	}
	got, err := k.chain.Retrieve(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.failure = err
	if err == nil {
		k.last = got
		k.renewAt = time.Now().Add(time.Until(got.Expires) / 2)
	}
	k.renewal = nil
	close(r.done)
}

// refused notes that the store has refused the credentials, so that the next call asks for new
// ones. It adds to err why the last renewal failed.
func (k *keeper) refused(err error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.refusedAt) > refusalRenewInterval {
		k.rejected = true
		k.refusedAt = time.Now()
	}
	if k.failure != nil {
		return fmt.Errorf("%w; the credentials could not be renewed: %v", err, k.failure)
	}
	return err
}

// halfTime fires when work that began at that time has taken half of the time that ctx has left.
func halfTime(ctx context.Context, began time.Time) <-chan time.Time {
	end, ok := ctx.Deadline()
	if !ok {
		return nil
	}
	return time.After(time.Until(end)/2 - time.Since(began))
}
