package azblob

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"twok/arbiter"
)

// Advice implements arbiter.Adviser. It asks for the account's redundancy.
func (r *Register) Advice(ctx context.Context) ([]arbiter.Advice, error) {
	var advice []arbiter.Advice
	risk, err := r.redundancyRisk(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the storage account's SKU: %w: %w", arbiter.ErrUnavailable, err)
	}
	if risk != "" {
		advice = append(advice, arbiter.Advice{What: risk, Unsafe: true,
			Remedy: "make sure that the account uses ZRS or LRS: docs/arbiters/azure.md#replication"})
	}
	if r.versioned.Load() {
		advice = append(advice, arbiter.Advice{
			What:   "the storage account keeps old versions, and a pair writes about 3,000 a day",
			Remedy: "turn versioning off, or expire old versions: docs/arbiters/azure.md#old-versions"})
	}
	return advice, nil
}

// redundancyRisk is empty only for an account that is known to stay in one region, because Azure's
// default is geo-redundant. An error says nothing about the account, and may pass.
func (r *Register) redundancyRisk(ctx context.Context) (string, error) {
	const unknown = "the storage account may be geo-redundant, because "
	a, err := r.do(ctx, getAccountInfo, nil)
	switch {
	case err != nil:
		return "", err
	case a.Status >= http.StatusInternalServerError, a.Status == http.StatusTooManyRequests:
		return "", fmt.Errorf("the request got %d %.80q", a.Status, a.code())
	case a.Status != http.StatusOK: // the usual remedies do not apply to credentials that work
		return fmt.Sprintf(unknown+"the request for its SKU got %d %.80q", a.Status, a.code()), nil
	}
	sku := a.Header.Get("X-Ms-Sku-Name")
	switch _, redundancy, _ := strings.Cut(sku, "_"); redundancy {
	case "LRS", "ZRS":
		return "", nil
	case "GRS", "RAGRS", "GZRS", "RAGZRS":
		return fmt.Sprintf("the storage account is geo-redundant (%.40q), so an account failover "+
			"can bring back a stale record and let both members take over", sku), nil
	}
	return fmt.Sprintf(unknown+"twok does not know its SKU %.40q", sku), nil
}
