package notify

import (
	"os"
	"strings"
	"time"
)

// Event names what a message is about. The values are released.
type Event string

// The events of the agent, of the watcher, and of `twok notify test`.
const (
	TookOver          Event = "took-over"
	NoWrites          Event = "no-writes"
	WritesResumed     Event = "writes-resumed"
	Unprotected       Event = "unprotected"
	Protected         Event = "protected"
	LostWrites        Event = "lost-writes"
	CredentialExpires Event = "credential-expires"
	BackupsFail       Event = "backups-fail"
	BackupsWork       Event = "backups-work"

	NodeLost    Event = "node-lost"
	NodeStopped Event = "node-stopped"
	NodeFenced  Event = "node-fenced"
	FenceFailed Event = "fence-failed"
	NodeBack    Event = "node-back"

	Test Event = "test"
)

// Severity says how soon a person has to act. The values are those of Alertmanager and PagerDuty.
type Severity string

// The severities.
const (
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

var severities = map[Event]Severity{
	NoWrites: Critical, LostWrites: Critical, FenceFailed: Critical,
	TookOver: Warning, Unprotected: Warning, CredentialExpires: Warning, NodeLost: Warning,
	NodeFenced: Warning, WritesResumed: Info, Protected: Info, NodeStopped: Info, NodeBack: Info,
	Test: Info, BackupsFail: Warning, BackupsWork: Info,
}

// Severity is the same for all messages of an event.
func (e Event) Severity() Severity { return severities[e] }

// Message is the JSON that a webhook gets. No field but Text may have a name that Mattermost reads,
// such as type, channel or priority.
type Message struct {
	Text       string    `json:"text"` // one sentence, without markup
	Event      Event     `json:"event"`
	Severity   Severity  `json:"severity"` // is set when the message is sent
	Time       time.Time `json:"time"`
	Host       string    `json:"host"`
	Member     string    `json:"member,omitempty"` // the sender's
	Generation uint64    `json:"generation,omitempty"`
	Node       string    `json:"node,omitempty"` // that the watcher speaks of
}

// Stamped adds the time and this machine's name. The text gets that name too, because several
// clusters may share a chat.
func (m Message) Stamped() Message {
	host, err := os.Hostname()
	if err != nil {
		host = "an unknown host"
	}
	m.Time = time.Now().UTC()
	m.Host = host
	m.Text = noMarkup.Replace("twok on " + host + ": " + m.Text)
	return m
}

// noMarkup keeps a name or an error from becoming a mention or a link. No escape works in all
// chats, so it breaks their syntax with a zero-width space, or with a similar character.
var noMarkup = strings.NewReplacer("@", "@\u200b", "://", ":\u200b//", "](", "]\u200b(",
	"<", "\u2039", ">", "\u203a")
