package azblob

import (
	"maps"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"twok/arbiter/internal/kept"
)

// Bulk returns a source of clients for other blobs in the container, each with the credentials as
// they are then. They share connections of their own, and keep none of a register's invariants.
func (r *Register) Bulk() func() (*container.Client, error) {
	at := *r.blob
	at.Path = strings.TrimSuffix(at.Path, "/"+r.cfg.Blob)
	options := &container.ClientOptions{ClientOptions: policy.ClientOptions{
		Transport:       &kept.Transport{Like: r.client.Transport, Authorize: r.addSAS},
		Retry:           policy.RetryOptions{MaxRetries: -1},
		PerCallPolicies: []policy.Policy{fixedVersion{}},
	}}
	return func() (*container.Client, error) {
		switch c, err := r.credentials(); {
		case err != nil:
			return nil, err
		case c.key != nil:
			return container.NewClientWithSharedKeyCredential(at.String(), c.key, options)
		}
		return container.NewClientWithNoCredential(at.String(), options)
	}
}

// addSAS comes after the library, so that none of its errors or logs can have the SAS.
func (r *Register) addSAS(req *http.Request) error {
	c, err := r.credentials()
	if c.sas != nil {
		query := req.URL.Query()
		maps.Copy(query, c.sas)
		req.URL.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	}
	return err
}
