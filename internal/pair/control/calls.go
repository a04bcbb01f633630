package control

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/internal/pair/maintain"
	"twok/internal/ui"
)

// The routes. All take POST.
const (
	RejoinRoute     = "/rejoin"
	StartRoute      = "/start"
	HandOverRoute   = "/hand-over"
	AllowStartRoute = "/allow-start"
	BackupRoute     = "/backup"
	MemberRoute     = "/member"
)

// AnnounceStart tells the agent that etcd is about to start, and returns when etcd may be run. If
// that etcd will have to wait, the text says why.
//
// Errors: ErrNoAgent, or of the connection.
func AnnounceStart(ctx context.Context, dataDir string) (text []byte, err error) {
	return post(ctx, dataDir, StartRoute, nil)
}

// AwaitRejoin returns when a member that was out is a voter again, or when the agent gives up.
//
// Errors: ErrNoAgent, or of the connection.
func AwaitRejoin(ctx context.Context, dataDir string) (text []byte, err error) {
	return post(ctx, dataDir, RejoinRoute, nil)
}

// AllowStartAnswer is the agent's answer to AllowStart. It is zero if etcd does not wait.
type AllowStartAnswer struct {
	Allowed bool `json:"allowed"`
	// Fenced is the reason of a member that is known to be outdated, and so stays stopped.
	Fenced string `json:"fenced,omitempty"`
	Remedy string `json:"remedy,omitempty"`
}

// AllowStart lets an etcd start that waits for the record (P38).
//
// Errors: ErrNoAgent, or of the connection.
func AllowStart(ctx context.Context, dataDir string) (answer AllowStartAnswer, err error) {
	body, err := post(ctx, dataDir, AllowStartRoute, nil)
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}
	return answer, err
}

// BackupRequest asks for a snapshot.
type BackupRequest struct {
	Rate uint64 // bytes a second; zero: any
}

// BackupAnswer has a snapshot, an error, or both if only the deletion of older ones has failed.
type BackupAnswer struct {
	Saved         backup.Item
	Error, Remedy string
}

// Backup returns when the agent has saved a snapshot, or has failed to.
//
// Errors: ErrNoAgent, of the connection, or the agent's.
func Backup(ctx context.Context, dataDir string, q BackupRequest) (backup.Item, error) {
	body, err := json.Marshal(q)
	if err == nil {
		body, err = post(ctx, dataDir, BackupRoute, body)
	}
	var a BackupAnswer
	if err == nil {
		err = json.Unmarshal(body, &a)
	}
	if err == nil && a.Error != "" {
		err = ui.Hint(errors.New(a.Error), a.Remedy)
	}
	return a.Saved, err
}

// HandOverRequest tells the agent that etcd is about to stop, and asks it for a hand-over. The
// times are those of maintain.Drain.
type HandOverRequest struct {
	OnlyAsk       bool // the agent only says whether its member could rejoin
	Wait, Timeout time.Duration
}

// HandOverAnswer is an outcome and an error, as they cross the socket.
type HandOverAnswer struct {
	End       maintain.End
	ID        uint64
	Name, Why string
	Error     string
	Is        []string // the codes of those sentinels that the error wraps
}

// sentinels are the errors by which twok hand-over chooses its exit code. Each crosses the socket
// as its code. The codes must stay, because after an upgrade the command is newer than its agent.
var sentinels = map[string]error{
	"no-process":    maintain.ErrNoProcess,
	"not-running":   maintain.ErrNotRunning,
	"refused":       maintain.ErrRefused,
	"empty":         arbiter.ErrEmpty,
	"whitespace":    arbiter.ErrWhitespace,
	"garbage":       arbiter.ErrGarbage,
	"foreign":       arbiter.ErrForeign,
	"future":        arbiter.ErrFuture,
	"forbidden":     arbiter.ErrForbidden,
	"unavailable":   arbiter.ErrUnavailable,
	"misconfigured": arbiter.ErrMisconfigured,
	"conflict":      arbiter.ErrConflict,
	"unknown":       arbiter.ErrUnknown,
}

// AnswerOf prepares the result of a hand-over for the socket.
func AnswerOf(out maintain.Outcome, err error) HandOverAnswer {
	a := HandOverAnswer{End: out.End, ID: out.ID, Name: out.Name, Why: out.Why}
	if err != nil {
		a.Error = err.Error()
	}
	for code, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			a.Is = append(a.Is, code)
		}
	}
	return a
}

// agentError is the agent's error in the command's process.
type agentError struct {
	text  string
	codes []string // of sentinels
}

func (e agentError) Error() string { return e.text }

func (e agentError) Is(target error) bool {
	return slices.ContainsFunc(e.codes, func(code string) bool { return sentinels[code] == target })
}

// HandOver has the agent hand over.
//
// Errors: ErrNoAgent, of the connection, or those of maintain.Drain.HandOver.
func HandOver(ctx context.Context, dataDir string, q HandOverRequest) (maintain.Outcome, error) {
	body, err := json.Marshal(q)
	if err == nil {
		body, err = post(ctx, dataDir, HandOverRoute, body)
	}
	var a HandOverAnswer
	if err == nil {
		err = json.Unmarshal(body, &a)
	}
	if err == nil && a.Error != "" {
		err = agentError{a.Error, a.Is}
	}
	return maintain.Outcome{End: a.End, ID: a.ID, Name: a.Name, Why: a.Why}, err
}

func post(ctx context.Context, dataDir, route string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://agent"+route,
		bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	t := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dial(ctx, dataDir)
		}}
	resp, err := t.RoundTrip(req)
	if errors.Is(err, ErrNoAgent) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("the agent of %s, which answers only root and etcd's user: %w",
			dataDir, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("the agent of %s: %s: %s", dataDir, resp.Status, bytes.TrimSpace(answer))
	}
	return answer, err
}
