package restore

import (
	"fmt"
	"io"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/pair/recordtext"
	"twok/internal/redact"
	"twok/internal/ui"
)

// Plan is what a restore does, for people and for --json.
type Plan struct {
	Content
	Name     string     `json:"name"`
	PeerURLs []string   `json:"peer_urls"`
	DataDir  string     `json:"data_dir"`
	Replaces []Replaced `json:"replaces"`
	// Record is the ID of the record, or empty for a new cluster without one.
	Record     string `json:"record"`
	RecordLost bool   `json:"record_lost"`
	IsLive     bool   `json:"overrides_leader"`
	// IsForeign says that the snapshot was saved under another record than this pair's.
	IsForeign bool `json:"of_another_pair"`
	// NewKey says that the snapshot's pair had backups, and that the data directory has no key.
	NewKey       bool `json:"new_backup_key"`
	HasPasswords bool `json:"has_passwords"`

	writtenAt    int64  // of the record
	needsVersion uint32 // zero if the local etcd is known to do
	hasOthers    bool
	isKubernetes bool
}

// Replaced is a member's data, or a member that answers.
type Replaced struct {
	At       string `json:"at"`
	Revision int64  `json:"revision"`
}

func (r *Restore) describe(s snapshotFacts) {
	p := &r.Plan
	p.Revision = s.revision
	p.Name = r.self.Name
	p.PeerURLs = strings.Fields(redact.URLs(strings.Join(r.self.PeerURLs, " ")))
	p.DataDir = r.dataDir
	p.Replaces = append([]Replaced{}, p.Replaces...)
	p.Record = r.next.record.ID
	p.RecordLost = r.next.isRemade
	p.HasPasswords = s.hasPasswords
	p.writtenAt = r.Record.WrittenAt
	p.isKubernetes = s.isKubernetes
	if r.version == 0 {
		p.needsVersion = s.version
	}
}

func versionText(minor uint32) string { return fmt.Sprintf("%d.%d", minor>>16, minor&0xffff) }

// Describe names the source in a few words.
func (c Content) Describe() string {
	switch {
	case c.File != "":
		return c.File
	case c.Segments > 0:
		return fmt.Sprintf("snapshot %s and %d segments of the log", c.Snapshot, c.Segments)
	}
	return "snapshot " + c.Snapshot
}

// Show prints what will be lost.
func (p Plan) Show(out io.Writer, now time.Time) error {
	w, row := ui.NewTable(out)
	row("restore", "%s", p.Describe())
	when := "saved"
	if p.File != "" {
		when = "the file was written"
	}
	row("", "revision %d, %s %s", p.Revision, when, recordtext.Time(p.Time.UnixMilli(), now))
	if p.IsForeign {
		row("", "it is of ANOTHER PAIR, or from before this one got its present record")
	}
	if p.Warning != "" {
		row("", "%s", p.Warning)
	}
	row("to", "member %s at %s, in %s", ui.Printable(p.Name), strings.Join(p.PeerURLs, ","), p.DataDir)
	if p.needsVersion != 0 {
		row("", "which needs etcd %s or later", versionText(p.needsVersion))
	}
	switch {
	case p.Record == "":
		row("record", "none is used: the result is a new cluster of one member")
	case p.RecordLost:
		row("record", "it is lost or outdated, and is recreated as %s", p.Record)
	default:
		row("record", "%s, written %s; the other member is overridden, and rejoins", p.Record,
			recordtext.Time(p.writtenAt, now))
	}
	row("data loss", "all that was written after revision %d", p.Revision)
	for _, old := range p.Replaces {
		row("", "%s is at revision %d; that data is set aside", old.At, old.Revision)
	}
	if p.IsLive {
		row("", "the cluster is running: it is stopped, and its clients lose these writes")
	}
	if p.hasOthers {
		row("", "the present data has other members, which are not changed: stop them yourself")
	}
	if p.NewKey {
		row("backup key", "this directory has none, so agents with --backup make a new one: "+
			"save the output of `twok backup key`")
	}
	return w.Flush()
}

// Result is a restore that was carried out, or begun.
type Result struct {
	Plan
	MemberID   string `json:"member_id"`
	ClusterID  string `json:"cluster_id"`
	SetAside   string `json:"set_aside"` // the old data; empty: there were none
	Generation uint64 `json:"generation"`
	// LeastRevision is that of the restored data, to which a forced claim adds.
	LeastRevision int64    `json:"least_new_revision"`
	Serves        bool     `json:"serves"`
	Next          []string `json:"next"` // sentences for the administrator
}

func (r *Restore) result() Result {
	return Result{Plan: r.Plan, MemberID: arbiter.FormatID(r.cluster.MemberID),
		ClusterID: arbiter.FormatID(r.cluster.ClusterID), LeastRevision: r.next.revision}
}

// nextSteps is for a restore whose data are in place.
func (r *Restore) nextSteps(serves bool) (steps []string) {
	isStaticPod := r.Plan.isKubernetes && r.manager.Unit == ""
	switch {
	case r.Plan.Record != "" && serves:
		steps = append(steps, "The other member rejoins by itself. `twok status` shows when the pair "+
			"is protected.")
	case r.Plan.Record != "":
		steps = append(steps, "The member leads once its agent and etcd run: see `twok status`.")
	case isStaticPod && !r.isRunning && !r.manager.Pod:
		steps = append(steps, "With kubeadm, put the saved /etc/kubernetes/pki in place, and run "+
			"`kubeadm init --ignore-preflight-errors=DirAvailable-"+strings.ReplaceAll(r.dataDir, "/", "-")+
			"` with the cluster's former settings. Then make it a pair with a new record: see "+
			"docs/tasks/restore.md.")
	case isStaticPod:
		steps = append(steps, "To make it a pair, follow docs/tasks/grow-kubeadm.md.")
	case serves:
		steps = append(steps, "To make it a pair, run `twok pair init`.")
	default:
		steps = append(steps, "Start etcd with --data-dir "+ui.ShellWord(r.dataDir)+
			", unless something restarts it. To make it a pair, then run `twok pair init`.")
	}
	if r.Plan.HasPasswords {
		steps = append(steps, "Users and passwords are those of the snapshot. Restart each client that "+
			"logs in with a password, or its calls hang, unless etcd has --auth-token jwt.")
	}
	return steps
}
