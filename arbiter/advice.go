package arbiter

import (
	"context"
	"net/http"
	"strings"
)

// Advice is about a store that works today, and may stop working unless somebody acts.
type Advice struct {
	What   string `json:"what"`
	Remedy string `json:"remedy"`
	// Unsafe says that the store may let both members take over. It then fails the probe, unless a
	// person who knows its settings vouches for it.
	Unsafe bool `json:"unsafe,omitzero"`
}

// Adviser is a Register that learns such things from the calls that it has made.
type Adviser interface {
	Advice(context.Context) ([]Advice, error)
}

// AdviceOfServer recognizes unsafe stores by the Server header of a response.
func AdviceOfServer(header http.Header) []Advice {
	switch server := header.Get("Server"); {
	case strings.HasPrefix(server, "SeaweedFS"):
		return []Advice{{Unsafe: true,
			What: "the store is SeaweedFS, which by default does not sync its writes, so a power " +
				"failure can undo a claim",
			Remedy: "use another store, or make sure that this one syncs: docs/arbiters/s3.md#durability"}}
	case strings.HasPrefix(server, "lighttpd"):
		return []Advice{{Unsafe: true,
			What: "the store is lighttpd, which does not sync its writes, and can accept two writes " +
				"based on the same version",
			Remedy: "use twok arbiter serve, for which lighttpd may be a proxy: docs/tasks/move-store.md"}}
	}
	return nil
}
