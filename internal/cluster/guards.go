package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend/broker"
)

// guards keep a member from voting or leading when Raft alone would let it. Apart from stopping the
// member, they work by dropping messages, which Raft must tolerate anyway.
type guards struct {
	// cautious is set from the start until the member has caught up with a leader (see supports).
	cautious bool
	// silentTerm is a term in which this member is the leader but cannot serve. It then ignores all
	// others, so that it loses its majority and they elect another.
	silentTerm uint64
	// leaving is set once the member hands over the lead in order to stop.
	leaving bool
	// damaged is set once a segment file has been found damaged (see damage.go).
	damaged bool
	// leaderAt is when a leader was last known.
	leaderAt int64
	// keys are the fingerprints of the encryption keys, the current one first.
	keys []string
	// currentAt is when the broker was last seen to be close behind the leader.
	currentAt int64
}

func newGuards(c *broker.Config) guards {
	g := guards{cautious: true, keys: []string{fingerprint(c.EncryptionKey)}}
	for _, key := range c.OldEncryptionKeys {
		g.keys = append(g.keys, fingerprint(key))
	}
	return g
}

// fingerprint identifies a key without revealing it. That of no key is empty.
func fingerprint(key []byte) string {
	if key == nil {
		return ""
	}
	sum := sha256.Sum256(append([]byte("queend key fingerprint\x00"), key...))
	return hex.EncodeToString(sum[:8])
}

// hasClusterKey reports whether this member can decrypt what the last leader has encrypted (CL27).
func (c *core) hasClusterKey() bool {
	return c.members.KeyFingerprint == "" || slices.Contains(c.guards.keys, c.members.KeyFingerprint)
}

const whyOtherKey = "this member does not have the encryption key of the cluster, so it cannot lead: " +
	"add that key to QUEEN_ENCRYPTION_KEY"

// mayCampaign reports whether this member could serve if it were elected. One with a damaged segment
// file could serve only in part, so it gives the others time to elect somebody else.
func (c *core) mayCampaign() bool {
	if c.guards.damaged && c.since(c.guards.leaderAt) < cautionTime {
		return false
	}
	return c.tenure != nil && !c.tenure.retired() && !c.guards.leaving && c.hasClusterKey() && !c.hung()
}

func (c *core) silent() bool { return c.leads() && c.guards.silentTerm == c.term }

func (c *core) maySend(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote:
		return c.mayCampaign() && c.supports(m) && !c.yields()
	case raftpb.MsgVote: // a transfer begins with this one
		return c.mayCampaign() && c.supports(m)
	case raftpb.MsgApp:
		if c.spares(m.GetTo()) || len(m.Entries) > 0 && c.repeatsProbe(m) {
			return false
		}
	}
	return !c.silent() && !c.stopped
}

func (c *core) mayReceive(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		return c.supports(m)
	case raftpb.MsgTimeoutNow:
		return c.mayCampaign()
	case raftpb.MsgApp:
		if c.hung() { // its entries and responses would pile up in memory
			return false
		}
	case raftpb.MsgHeartbeat:
		// Its commit index is never above what this member has acknowledged.
		return m.GetTerm() < c.term || c.remembers(m.GetCommit())
	}
	return !c.silent() || m.GetTerm() > c.term
}

// How long after its start a member waits for voters that it has not heard from. This is counted in ticks,
// because the member hears nobody while it loads its state.
const (
	cautionTime = 10 * time.Second
	// greetingTime is the wait of a member whose log is proven whole. It is over before an election can
	// begin, and guards against an image of the disk, which has a valid proof.
	greetingTime = 5 * tickInterval
)

// supports reports whether a request for votes, which may be this member's own, should be considered.
//
// The lost end of a log looks like a torn write, so after a start the member may not be sure that it
// still has all that it once acknowledged. Until it has caught up, it therefore compares a candidate
// with the logs of the other voters too (CL23).
func (c *core) supports(request *raftpb.Message) bool {
	if !c.guards.cautious {
		return true
	}
	wait := cautionTime
	if c.disk.log.Whole() {
		wait = greetingTime
	}
	waiting := c.ticks < uint64(wait/tickInterval)
	for _, id := range c.members.voters() {
		p := c.peer(id)
		absent := !c.heardFrom(p) || p.Loaded && !p.MayLead // the newer log of either would help nobody
		if id == c.self || id == request.GetFrom() || !waiting && absent {
			continue
		}
		if !p.reported || cmp.Or(cmp.Compare(request.GetLogTerm(), p.LastTerm), cmp.Compare(request.GetIndex(), p.LastIndex)) < 0 {
			return false
		}
	}
	return true
}

func (c *core) logCaution() {
	c.do(func() {
		if !c.disk.log.Whole() && len(c.members.voters()) > 1 {
			c.logger.Info("cluster: this member cannot prove that its log is whole, so it waits for all voters before it votes",
				"atMost", cautionTime.String())
		}
	})
}

// vouchIfDue lets the log of a member that has caught up keep proof that it is whole, for the next start.
func (c *core) vouchIfDue() {
	if log := c.disk.log; !c.guards.cautious && !log.Whole() && !c.running[jobCleanup] {
		c.startJob(jobCleanup, func() (func(), error) { return nil, log.Vouch() })
	}
}

// caughtUp reports whether this member has all that the current leader had committed at its last
// report.
func (c *core) caughtUp() bool {
	if c.leader == 0 || c.termAt(c.applied) != c.term {
		return false
	}
	p := c.peer(c.leader)
	return c.leads() || p.Leads && p.Term == c.term && c.applied >= p.Stable
}

// remembers checks that the log has an entry which the current leader knows this member to have
// acknowledged. If not, the directory is an old copy or has lost data, and its vote could elect a
// leader without committed entries (CL22).
func (c *core) remembers(index uint64) bool {
	if index > c.lastIndex {
		c.disqualify(fmt.Sprintf("it has acknowledged entry %d, but its log ends with entry %d, so its directory is an old copy or has lost data", index, c.lastIndex))
	}
	return !c.stopped
}

// disqualify stops the member, and keeps it from starting again under a leader that knows less. This
// is the one write under the core's lock, which nothing needs any more.
func (c *core) disqualify(why string) {
	id := c.identity
	id.Disqualified = why
	c.fail(errors.Join(disqualifiedError(id, why), c.dir.WriteIdentity(id)))
}

func disqualifiedError(id Identity, why string) error {
	return fmt.Errorf("%w: member %d cannot run again, because %s. Nothing was deleted. "+
		"Run \"queend cluster replace\" on this directory to make it a new member", ErrSetup, id.Member, why)
}

// stallLimit is how long a leader may have entries without committing any.
const stallLimit = 10 * time.Second

// checkProgress makes a leader give up that has a majority but cannot serve, for example because its
// disk hangs.
func (c *core) checkProgress() {
	if !c.leads() || c.applied == c.lastIndex {
		c.advancedAt = c.now()
	}
	if !c.leads() || c.silent() || len(c.members.voters()) == 1 {
		return
	}
	c.guards.cautious = c.guards.cautious && !c.caughtUp()
	why := whyOtherKey
	if c.since(c.advancedAt) >= stallLimit {
		why = "nothing has been committed for " + stallLimit.String()
	} else if c.hasClusterKey() {
		return
	}
	c.logger.Error("cluster: this member gives up the lead", "reason", why)
	if c.guards.silentTerm = c.term; c.tenure != nil && c.tenure.term != 0 {
		c.tenure.stream.retire()
	}
}
