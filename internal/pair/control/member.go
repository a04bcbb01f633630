package control

import (
	"context"
	"encoding/json"

	"twok/internal/pair/statefile"
)

// Member is what an agent knows of its member. An empty data directory has no state file, so only
// the agent can tell.
type Member struct {
	ID         string // as in the agent's status
	Generation uint64 // of the record as last read
	IsFenced   bool
	Site       statefile.Site
}

// AskMember changes nothing.
//
// Errors: ErrNoAgent, or of the connection.
func AskMember(ctx context.Context, dataDir string) (m Member, err error) {
	body, err := post(ctx, dataDir, MemberRoute, nil)
	if err == nil {
		err = json.Unmarshal(body, &m)
	}
	return m, err
}
