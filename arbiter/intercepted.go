package arbiter

import (
	"errors"
	"mime"
	"net/http"
)

// ErrIntercepted is in the chain of a swap that was answered with a web page, as a firewall or a
// login portal answers. The class is ErrUnknown, because the request may have been passed on.
var ErrIntercepted = errors.New("a web page came in place of the store's answer")

// IsWebPage says whether the answer to a PUT is a page for people: status 200, HTML, and no ETag. A
// 201 is none, because WebDAV servers describe in HTML what they have created.
func IsWebPage(status int, header http.Header) bool {
	kind, _, err := mime.ParseMediaType(header.Get("Content-Type"))
	return status == http.StatusOK && err == nil && kind == "text/html" && header.Get("ETag") == ""
}
