package gcs

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"twok/arbiter"
	"twok/arbiter/internal/cloud"
)

// answer is that of Cloud Storage.
type answer struct{ cloud.Answer }

// message is the text of an error. A download's comes without JSON around it.
func (a answer) message() string {
	var body struct{ Error struct{ Message string } }
	switch {
	case json.Unmarshal(a.Body, &body) == nil:
		return body.Error.Message
	case a.IsWebPage(): // it may repeat the request, with its token
		return ""
	}
	return strings.TrimSpace(string(a.Body))
}

func (a answer) has(words string) bool { return bytes.Contains(a.Body, []byte(words)) }

// saysAbsent has to go by the words, because a missing bucket has the same status and reason.
func (a answer) saysAbsent() bool {
	return a.Status == http.StatusNotFound && !a.has("bucket does not exist") && !a.IsWebPage()
}

func (a answer) uploadRefusal() error {
	switch {
	case a.Status == http.StatusPreconditionFailed && a.has("orgPolicyConstraintFailed"):
		return a.Refusal(arbiter.ErrMisconfigured, a.message(),
			"make the bucket's settings comply with that organization policy")
	case a.Status == http.StatusPreconditionFailed:
		return a.Refusal(arbiter.ErrConflict, a.message(), "")
	case a.Status == http.StatusConflict: // it has met another write, and a read shows which has won
		return a.Refusal(arbiter.ErrUnknown, a.message(), "")
	}
	return a.refusal()
}

// refusal is the error for an answer that means the same for a download and for an upload.
func (a answer) refusal() error {
	said := a.message()
	retained := a.has("retentionPolicyNotMet") || a.has("objectUnderActiveHold")
	switch {
	case a.IsWebPage():
	case a.Status == http.StatusNotFound:
		return a.Refusal(arbiter.ErrMisconfigured, said, "create the bucket, or check its name")
	case a.Status == http.StatusUnauthorized:
		return a.Refusal(arbiter.ErrForbidden, said, checkKey)
	case a.Status == http.StatusForbidden && retained:
		return a.Refusal(arbiter.ErrMisconfigured, said,
			"use a bucket without a retention policy or holds")
	case a.Status == http.StatusForbidden:
		return a.Refusal(arbiter.ErrForbidden, said, "the service account needs storage.objects.get, "+
			"storage.objects.create and storage.objects.delete on the bucket")
	}
	return a.Unexpected(said)
}
