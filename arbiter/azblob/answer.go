package azblob

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"twok/arbiter"
	"twok/arbiter/internal/cloud"
)

// maxSkew is how far the time of a request with an account key may be from Azure's.
const maxSkew = 15 * time.Minute

// answer is Azure's answer to a request with these credentials.
type answer struct {
	cloud.Answer
	credentials
}

func (a answer) code() string { return a.Header.Get("X-Ms-Error-Code") }

func (a answer) is(status int, code string) bool { return a.Status == status && a.code() == code }

// remedies are for the codes of a 4xx.
var remedies = map[string]string{
	"AuthorizationProtocolMismatch": "this SAS requires an https:// endpoint",
	"ContainerNotFound":             "create the container, or check its name and the account name",
	"ContainerBeingDeleted":         "create the container again after its deletion completes",
	"AccountIsDisabled":             "enable the storage account and its subscription",
	"LeaseIdMissing":                "break the lease on the blob",
	"InvalidBlobType":               "a blob of another type has this name; use another name",
	"BlobArchived":                  "rehydrate the blob, and exclude it from lifecycle rules",
	"BlobImmutableDueToPolicy":      "use a container without an immutability policy",
	"BlobImmutableDueToLegalHold":   "use a container without a legal hold",

	"AuthorizationPermissionMismatch":    "the SAS needs the permissions read and write (rw)",
	"AuthorizationResourceTypeMismatch":  "an account SAS needs the resource type object",
	"AuthorizationSourceIPMismatch":      "use a SAS that allows this machine's public address",
	"KeyBasedAuthenticationNotPermitted": "allow shared key access to the storage account",
}

// refusal is the error for an answer that is neither a success nor a conflict.
func (a answer) refusal() error {
	code := a.code()
	switch {
	case a.Status == http.StatusForbidden, a.Status == http.StatusUnauthorized:
		return a.denial()
	case a.Status/100 == 4 && remedies[code] != "":
		return a.Refusal(arbiter.ErrMisconfigured, code, remedies[code])
	case a.is(http.StatusServiceUnavailable, "ServerBusy") && a.Header.Get("Retry-After") == "":
		return fmt.Errorf("%w; %w", a.Unexpected(code), &arbiter.Throttled{})
	}
	return a.Unexpected(code)
}

// denial works out why the credentials were refused, because Azure has one code for most causes.
func (a answer) denial() error {
	now, err := http.ParseTime(a.Header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	class := arbiter.ErrForbidden
	remedy := "check the account's name, its firewall, and that the key or SAS is still valid; " +
		"a SAS must be for the whole container"
	switch {
	case a.key != nil && time.Since(now).Abs() > maxSkew:
		class = arbiter.ErrMisconfigured
		remedy = "this machine's clock and the store's differ by too much: synchronize the clock"
	case !a.expiry.IsZero() && !now.Before(a.expiry):
		remedy = "the SAS expired at " + a.expiry.Format(time.RFC3339) + "; give the agents a new one"
	}
	return a.Refusal(class, a.code(), cmp.Or(remedies[a.code()], remedy))
}
