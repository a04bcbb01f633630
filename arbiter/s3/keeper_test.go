package s3

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// With an issuer that takes longer than a call may, only the first call waits for it. Every later
// call of a day has credentials that are valid.
func TestNoCallWaitsForARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var issued atomic.Int64
		k := &keeper{chain: aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			time.Sleep(2 * DefaultTimeout)
			return aws.Credentials{AccessKeyID: fmt.Sprint(issued.Add(1)), SecretAccessKey: "s",
				CanExpire: true, Expires: time.Now().Add(time.Hour)}, nil
		}))}
		for minute := range 24 * 60 {
			ctx, cancel := context.WithTimeout(t.Context(), DefaultTimeout)
			began := time.Now()
			got, err := k.Retrieve(ctx)
			cancel()
			if minute > 0 && (err != nil || got.Expired() || time.Since(began) > 0) {
				t.Fatalf("minute %d: %v, expired %v, after %v", minute, err, got.Expired(), time.Since(began))
			}
			time.Sleep(time.Minute)
		}
		if n := issued.Load(); n < 40 || n > 49 {
			t.Errorf("%d renewals in a day, want about two an hour", n)
		}
	})
}
