package arbiter

import (
	"errors"
	"mime"
	"net/http"
)

// ErrIntercepted is in the chain of a swap that got an answer which no store gives. One is a web
// page, as of a firewall or a login portal; its class is ErrUnknown, because the request may have
// been passed on. The other is 304, which nginx makes of such a page if the swap is a create.
var ErrIntercepted = errors.New("a firewall or proxy responded instead of the store")

// IsWebPage says whether the answer to a PUT is a page for people: status 200, HTML, and no ETag. A
// 201 is none, because WebDAV servers describe in HTML what they have created.
func IsWebPage(status int, header http.Header) bool {
	kind, _, err := mime.ParseMediaType(header.Get("Content-Type"))
	return status == http.StatusOK && err == nil && kind == "text/html" && header.Get("ETag") == ""
}
