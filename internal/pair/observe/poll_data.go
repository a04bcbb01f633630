package observe

import (
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

// This file learns from the data directory and from etcd's flags what a silent etcd cannot be asked
// for: who it is, and whether it would lead alone (P38).

// FirstEntryTimeout is how long etcd may take from creating its WAL to writing the first entry.
const FirstEntryTimeout = 2 * time.Second

// dataWatch notices that a person or etcd has put other data into the data directory.
type dataWatch struct {
	reading sync.Mutex // one read at a time; it guards the next two fields
	wal     member.WALIdentity
	// rereadUntil is set while a new WAL has no entry yet, and so does not show its members.
	rereadUntil time.Time

	// Poller.mu guards the rest.
	hasWAL       bool
	foundedByLog bool // as in member.Origin, until the member list has another member
	// forcesNew and founds are Flags.ForceNewCluster and Flags.Founds of the etcd that was seen last
	// on these data.
	forcesNew, founds bool
}

// ReadDataDir reads the data directory. claimedIn is the generation of this member's last claim.
func (p *Poller) ReadDataDir(claimedIn uint64) {
	p.data.reading.Lock()
	defer p.data.reading.Unlock()
	p.readDataDir(claimedIn)
}

// FollowDataDir reads the data directory if it holds other data by now.
func (p *Poller) FollowDataDir(claimedIn uint64) {
	w := &p.data
	w.reading.Lock()
	defer w.reading.Unlock()
	if now := member.IdentifyWAL(p.cfg.DataDir); now != w.wal {
		w.rereadUntil = time.Now().Add(FirstEntryTimeout)
		if w.wal != (member.WALIdentity{}) {
			p.SetFlags(etcdprocess.Flags{}) // whoever replaces the data may change those too
		}
	} else if time.Now().After(w.rereadUntil) {
		return
	}
	p.readDataDir(claimedIn)
}

func (p *Poller) readDataDir(claimedIn uint64) {
	w, dir := &p.data, p.cfg.DataDir
	w.wal = member.IdentifyWAL(dir)
	peek, err := member.PeekDir(dir, p.cfg.walDir())
	if err != nil && !errors.Is(err, member.ErrHeld) {
		p.log.Info("the data directory cannot be read yet", zap.Error(err))
	}
	var origin member.Origin
	if peek.Member != 0 {
		// A running etcd hides its token, and has applied its log or soon will.
		mayLag := peek.TokenRead && claimedIn > peek.Token.Generation ||
			member.Fenced(dir) != failover.None
		origin, err = member.ReadOrigin(dir, peek.Member, mayLag)
		if err != nil {
			p.log.Warn("cannot determine whether this member is the only voter", zap.Error(err))
		}
	}
	if !origin.Unwritten {
		w.rereadUntil = time.Time{}
	}
	founded, inUse := peek.Founded, peek.InUse
	if origin.Lone && (!founded || inUse && p.stateFile.Site().FencedAsNew) {
		founded, inUse = p.isFounded(peek.Member, origin.FoundedByLog)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	w.hasWAL = peek.Member != 0
	w.foundedByLog = origin.FoundedByLog
	o := &p.obs
	o.Member = p.stateFile.Site().MemberID
	o.PeerVersion = p.stateFile.Site().OtherVersion
	if w.hasWAL {
		o.Member = peek.Member
		o.Cluster = peek.Cluster
	}
	o.Lone = origin.Lone
	o.Restored = origin.Restored
	o.Founded = founded
	o.InUse = inUse
	o.TokenRead = false
	if peek.TokenRead {
		o.SetToken(peek.Token)
		o.OtherAlarm = peek.Corrupt
	}
	if len(peek.Members) > 0 && !founded {
		p.learnAddresses(peek.Members)
	}
	p.setOtherID()
}

// isFounded says whether this member's cluster is known never to have had another member, and
// whether it is in use (P23). byLog is member.Origin.FoundedByLog.
func (p *Poller) isFounded(id uint64, byLog bool) (founded, inUse bool) {
	servedUntil := time.Now()
	if p.stateFile.Site().FencedAsNew {
		servedUntil = time.Time{}
	}
	founded, inUse, err := member.OnlyEver(p.cfg.DataDir, id, servedUntil)
	if err != nil {
		p.log.Debug("failed to read the members from the database",
			zap.Error(err)) // stored-members reports it
	}
	if !founded && byLog {
		return true, member.UsedSinceRestore(p.cfg.DataDir)
	}
	return founded, inUse
}

// ReloadMemberID takes the member ID from the WAL, after it was rewritten.
func (p *Poller) ReloadMemberID() {
	p.data.reading.Lock()
	defer p.data.reading.Unlock()
	p.data.wal = member.IdentifyWAL(p.cfg.DataDir)
	p.data.rereadUntil = time.Time{}
	md, err := walsurgery.ReadMetadata(p.cfg.walDir())
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.log.Warn("the WAL's metadata cannot be read", zap.Error(err))
		return
	}
	err = p.stateFile.UpdateSite(func(s *statefile.Site) bool {
		changed := s.MemberID != md.MemberID
		s.MemberID = md.MemberID
		return changed
	})
	if err != nil {
		p.log.Warn("the new member ID could not be stored", zap.Error(err))
	}
	p.epoch++
	p.data.hasWAL = true
	if p.obs.Member == md.MemberID { // a rewrite has failed before its exchange
		p.data.wal = member.WALIdentity{}
	}
	p.data.foundedByLog = false
	p.obs = p.obs.WithNewID(md.MemberID, md.ClusterID)
}

// SetFlags notes the flags of an etcd that is starting.
func (p *Poller) SetFlags(f etcdprocess.Flags) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.data.setFlags(f)
}

func (w *dataWatch) setFlags(f etcdprocess.Flags) {
	w.forcesNew = f.ForceNewCluster
	w.founds = f.Founds
}

// IsLone says whether an etcd that starts now would be the only voter.
func (p *Poller) IsLone() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.obs
	p.completeStart(&o)
	return o.Lone || o.ForcesNewCluster
}

// completeStart adds what etcd's flags would make of the data. p.mu is held.
func (p *Poller) completeStart(o *failover.Obs) {
	w := &p.data
	isSingle := p.stateFile.Site().Single
	o.ForcesNewCluster = w.forcesNew && w.hasWAL && !isSingle
	if !w.hasWAL && w.founds && !p.cfg.Supervises {
		o.Lone = true
		o.Founded = true
		o.SetToken(failover.Token{})
	}
	o.Lone = o.Lone && !isSingle
}
