package s3

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"twok/arbiter"
)

// Advice implements arbiter.Adviser. It sends nothing.
func (r *Register) Advice(context.Context) (advice []arbiter.Advice, _ error) {
	var header http.Header
	if last := r.lastRead.Load(); last != nil {
		header = *last
	}
	advice = arbiter.AdviceOfServer(header)
	if r.isTigris(header) {
		advice = append(advice, arbiter.Advice{Unsafe: true,
			What: "the store is Tigris, whose Global (default) and Dual-region buckets can let both " +
				"members take over, and twok cannot see this bucket's type",
			Remedy: "make sure that it is Single-region or Multi-region: " +
				"docs/arbiters/s3.md#which-stores"})
	}
	if header.Get("X-Amz-Replication-Status") != "" {
		advice = append(advice, arbiter.Advice{Unsafe: true,
			What: "the bucket is replicated, and both members can take over if they reach " +
				"different copies",
			Remedy: "use a bucket without replication: docs/arbiters/s3.md#which-stores"})
	}
	// A write's version ID proves nothing, because Cloudflare R2 sends one and has no versioning.
	// "null" is the ID while versioning is suspended.
	if id := header.Get("X-Amz-Version-Id"); id != "" && id != "null" {
		advice = append(advice, arbiter.Advice{
			What: "the bucket keeps old versions; a pair writes about 3,000 a day, " +
				"and some stores refuse writes beyond a limit",
			Remedy: "turn versioning off, or expire old versions: docs/arbiters/s3.md#old-versions"})
	}
	if r.keeper != nil && r.keeper.hasFixedSession() {
		advice = append(advice, arbiter.Advice{
			What: "the credentials have a session token (AWS_SESSION_TOKEN), which nothing renews, " +
				"and no member can take over once it has expired",
			Remedy: "give the agents permanent keys or a role: docs/arbiters/s3.md#change-the-keys"})
	}
	return advice, nil
}

var tigrisEndpoint = regexp.MustCompile(`(?i)[/.](tigris|t3\.storage(api)?)\.dev\.?(:|/|$)`)

// isTigris also goes by the headers, because a bucket can have its owner's domain.
func (r *Register) isTigris(header http.Header) bool {
	return tigrisEndpoint.MatchString(aws.ToString(r.client.Options().BaseEndpoint)) ||
		strings.HasPrefix(header.Get("Server"), "Tigris") ||
		header.Get("X-Tigris-Served-From") != ""
}

// hasFixedSession says whether temporary credentials were copied into a variable or a file. The
// chain knows the expiry of all those that it can renew.
func (k *keeper) hasFixedSession() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last.SessionToken != "" && !k.last.CanExpire
}
