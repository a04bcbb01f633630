package s3

import (
	"context"
	"errors"
	"net/http"
	"strings"

	smithyhttp "github.com/aws/smithy-go/transport/http"

	"twok/arbiter"
	"twok/arbiter/internal/once"
)

// outcome is what came of one request, as far as it is known.
type outcome struct {
	once.Outcome
	put     bool
	ifMatch bool   // the PUT had If-Match
	status  int    // 0: no answer
	code    string // S3's
	err     error  // the SDK's or the transport's
}

// result is what an outcome means. A nil class means applied, or a value.
type result struct {
	class  error
	absent bool
	remedy string
}

func misconfigured(remedy string) result {
	return result{class: arbiter.ErrMisconfigured, remedy: remedy}
}

const (
	checkRegion = "check the region (region=…): a bucket is only accessible through its own region"
	checkClock  = "this machine's clock and the store's differ by too much: synchronize the clock"
	checkSecret = "check the access key and its secret in the AWS credential chain"
	checkRights = "the user needs s3:GetObject and s3:PutObject on the object, and s3:ListBucket on " +
		"the bucket: without the latter, S3 also denies access if the object does not exist. " +
		"Older Ceph RGW needs s3:ListBucket without a condition on s3:prefix"
	newToken     = "renew the credentials in the AWS credential chain"
	checkBucket  = "create the bucket, or check its name, the endpoint and path-style"
	damaged      = "the data was corrupted in transit"
	noConditions = "this store does not support conditional PUTs; use another"
	checkPath    = "this store keeps objects as files, and a part of the key is a file where a " +
		"directory is needed, or the other way around; use another key"
)

// codes are S3's codes that say more than the HTTP status.
var codes = map[string]result{
	"AuthorizationHeaderMalformed":       {class: arbiter.ErrMisconfigured, remedy: checkRegion},
	"IllegalLocationConstraintException": {class: arbiter.ErrMisconfigured, remedy: checkRegion},
	"PermanentRedirect":                  {class: arbiter.ErrMisconfigured, remedy: checkRegion},
	"TemporaryRedirect":                  {class: arbiter.ErrMisconfigured, remedy: checkRegion},
	"RequestTimeTooSkewed":               {class: arbiter.ErrMisconfigured, remedy: checkClock},
	"RequestExpired":                     {class: arbiter.ErrMisconfigured, remedy: checkClock},
	"NoSuchBucket":                       {class: arbiter.ErrMisconfigured, remedy: checkBucket},
	"InvalidBucketName":                  {class: arbiter.ErrMisconfigured, remedy: checkBucket},
	"ExpiredToken":                       {class: arbiter.ErrForbidden, remedy: newToken},
	"InvalidToken":                       {class: arbiter.ErrForbidden, remedy: newToken},
	"TokenRefreshRequired":               {class: arbiter.ErrForbidden, remedy: newToken},
	"InvalidAccessKeyId":                 {class: arbiter.ErrForbidden, remedy: checkSecret},
	"SignatureDoesNotMatch":              {class: arbiter.ErrForbidden, remedy: checkSecret},
	"BadDigest":                          {class: arbiter.ErrUnavailable, remedy: damaged},
	"XAmzContentSHA256Mismatch":          {class: arbiter.ErrUnavailable, remedy: damaged},
	"IncompleteBody":                     {class: arbiter.ErrUnavailable, remedy: damaged},
	"NotImplemented":                     {class: arbiter.ErrMisconfigured, remedy: noConditions},

	"XAdminUserNotFound": {class: arbiter.ErrForbidden, remedy: checkSecret}, // versitygw, as 404

	// These come as 409, and no other writer is the cause.
	"InvalidBucketState":        {class: arbiter.ErrMisconfigured, remedy: checkBucket},
	"ObjectParentIsFile":        {class: arbiter.ErrMisconfigured, remedy: checkPath},
	"ExistingObjectIsDirectory": {class: arbiter.ErrMisconfigured, remedy: checkPath},
}

// classify is the table of the package documentation.
func classify(o outcome) result {
	if o.status == 0 {
		return transport(o)
	}
	inDoubt := result{class: arbiter.ErrUnavailable} // a read can simply be repeated
	if o.put {
		inDoubt.class = arbiter.ErrUnknown
	}
	// A code counts only where S3 sends it: in an answer that refuses.
	refuses := o.status >= 300 && o.status < 500 ||
		o.code == "NotImplemented" && o.status == http.StatusNotImplemented
	if v, ok := codes[o.code]; ok && refuses {
		return v
	}
	switch o.status {
	case http.StatusOK:
		return result{}
	case http.StatusUnauthorized, http.StatusForbidden:
		return result{class: arbiter.ErrForbidden, remedy: checkRights}
	case http.StatusNotFound:
		switch {
		case o.code != "NoSuchKey":
			return misconfigured("this is not an S3 response; check the endpoint")
		case !o.put:
			return result{absent: true}
		case o.ifMatch:
			return result{class: arbiter.ErrConflict}
		}
		return misconfigured(checkBucket)
	case http.StatusConflict, http.StatusPreconditionFailed:
		if o.put {
			return result{class: arbiter.ErrConflict}
		}
		if o.status == http.StatusConflict { // the read has met a write
			return inDoubt
		}
	case http.StatusRequestTimeout:
		return inDoubt
	case http.StatusBadRequest:
		if o.code == "RequestTimeout" {
			return inDoubt
		}
	case http.StatusLocked, http.StatusTooManyRequests:
		return result{class: arbiter.ErrUnavailable, remedy: "the store limits the rate of requests"}
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported:
		return misconfigured("is this an S3 store?")
	}
	switch o.status / 100 {
	case 2:
		if o.put {
			return inDoubt
		}
		return misconfigured("is this an S3 store?")
	case 3:
		return misconfigured("redirects are not followed; " + checkRegion)
	case 4:
		return misconfigured("check the endpoint and the bucket")
	}
	return inDoubt
}

// transport classifies a request without an answer.
func transport(o outcome) result {
	remedy, class := remedies.Classify(o.put, o.Connected, o.err)
	if class == arbiter.ErrUnavailable && !o.Entered && failedLocally(o.err) {
		return misconfigured("provide AWS credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"AWS_PROFILE, a web identity, or an instance role")
	}
	return result{class: class, remedy: remedy}
}

var remedies = once.Remedies{
	Certificate: "check the store's certificate, its dates and names, and AWS_CA_BUNDLE",
	NoTLS:       "the endpoint does not use TLS; use endpoint=http://… if that is intended",
}

// failedLocally says whether the SDK failed for a reason on this machine before it sent anything. A
// failure to fetch credentials over the network does not count, because it may end by itself. The
// exception is the instance metadata service: it is asked last, and is also silent on a machine
// that has none.
func failedLocally(err error) bool {
	if _, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
		return strings.Contains(err.Error(), "no EC2 IMDS role found")
	}
	if answer, ok := errors.AsType[*smithyhttp.ResponseError](err); ok &&
		(answer.HTTPStatusCode() >= 500 || answer.HTTPStatusCode() == http.StatusTooManyRequests) {
		return false // the service that issues credentials is in trouble
	}
	return !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled)
}
