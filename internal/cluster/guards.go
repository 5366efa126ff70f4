package cluster

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// guards keep a member from voting or leading when Raft alone would let it. Apart from stopping the
// member, they work by dropping messages, which Raft must tolerate anyway.
type guards struct {
	*shared
	peers    *peers
	room     *room
	handover *handover
	fitness  *fitness

	// cautious is set from the start until the member has caught up with a leader (see supports).
	cautious bool
	// silentTerm is a term in which this member is the leader but cannot serve. It then ignores all
	// others, so that it loses its majority and they elect another.
	silentTerm uint64
	// damaged is set once a segment file has been found damaged (see damage.go).
	damaged bool
}

const whyOtherKey = "this member does not have the encryption key of the cluster, so it cannot lead: " +
	"add that key to QUEEN_ENCRYPTION_KEY"

// mayCampaign reports whether this member could serve if it were elected. One with a damaged segment
// file could serve only in part, so it gives the others time to elect somebody else.
func (g *guards) mayCampaign() bool {
	if g.damaged && g.since(g.leaderAt) < cautionTime {
		return false
	}
	isLoaded := g.tenure != nil && !g.tenure.retired()
	return isLoaded && !g.handover.leaving && g.hasClusterKey() && !g.hung() && g.peers.tooOld() == 0
}

func (g *guards) silent() bool { return g.leads() && g.silentTerm == g.term }

func (g *guards) maySend(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote:
		return g.mayCampaign() && g.supports(m) && !g.fitness.yields()
	case raftpb.MsgVote: // a transfer begins with this one
		return g.mayCampaign() && g.supports(m)
	case raftpb.MsgApp:
		if g.room.spares(m.GetTo()) || len(m.Entries) > 0 && g.repeatsProbe(m) {
			return false
		}
	}
	return !g.silent() && !g.stopped
}

func (g *guards) mayReceive(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		return g.supports(m)
	case raftpb.MsgTimeoutNow:
		return g.mayCampaign()
	case raftpb.MsgApp:
		if g.hung() { // its entries and responses would pile up in memory
			return false
		}
	case raftpb.MsgHeartbeat:
		// Its commit index is never above what this member has acknowledged.
		return m.GetTerm() < g.term || g.remembers(m.GetCommit())
	}
	return !g.silent() || m.GetTerm() > g.term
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
func (g *guards) supports(request *raftpb.Message) bool {
	if !g.cautious {
		return true
	}
	wait := cautionTime
	if g.disk.log.Whole() {
		wait = greetingTime
	}
	waiting := g.ticks < uint64(wait/tickInterval)
	for _, id := range g.members.voters() {
		p := g.peers.of(id)
		absent := !g.peers.heardFrom(p) || p.Loaded && !p.MayLead // the newer log of either would help nobody
		if id == g.self || id == request.GetFrom() || !waiting && absent {
			continue
		}
		if !p.reported || cmp.Or(cmp.Compare(request.GetLogTerm(), p.LastTerm), cmp.Compare(request.GetIndex(), p.LastIndex)) < 0 {
			return false
		}
	}
	return true
}

func (g *guards) logCaution() {
	g.do(func() {
		if !g.disk.log.Whole() && len(g.members.voters()) > 1 {
			g.logger.Info("cluster: this member cannot prove that its log is whole, so it waits for all voters before it votes",
				"atMost", cautionTime.String())
		}
	})
}

// keepProofIfDue lets the log of a member that has caught up keep proof that it is whole, for the next start.
func (g *guards) keepProofIfDue() {
	if log := g.disk.log; !g.cautious && !log.Whole() && !g.running[jobCleanup] {
		g.startJob(jobCleanup, func() (func(), error) { return nil, log.KeepProof() })
	}
}

// remembers checks that the log has an entry which the current leader knows this member to have
// acknowledged. If not, the directory is an old copy or has lost data, and its vote could elect a
// leader without committed entries (CL22).
func (g *guards) remembers(index uint64) bool {
	if index > g.lastIndex {
		g.disqualify(fmt.Sprintf("it has acknowledged entry %d, but its log ends with entry %d, so its directory is an old copy or has lost data", index, g.lastIndex))
	}
	return !g.stopped
}

func disqualifiedError(id Identity, why string) error {
	return fmt.Errorf("%w: member %d cannot run again, because %s. Nothing was deleted. "+
		"Run \"queend cluster replace\" on this directory to make it a new member", ErrSetup, id.Member, why)
}

// stallLimit is how long a leader may have entries without committing any.
const stallLimit = 10 * time.Second

// checkProgress makes a leader give up that has a majority but cannot serve, for example because its
// disk hangs.
func (g *guards) checkProgress() {
	if !g.leads() || g.applied == g.lastIndex {
		g.advancedAt = g.now()
	}
	if !g.leads() || g.silent() || len(g.members.voters()) == 1 {
		return
	}
	g.cautious = g.cautious && !g.peers.caughtUp()
	why := whyOtherKey
	if g.since(g.advancedAt) >= stallLimit {
		why = "nothing has been committed for " + stallLimit.String()
	} else if g.hasClusterKey() {
		return
	}
	g.logger.Error("cluster: this member gives up the lead", "reason", why)
	g.silentTerm = g.term
	if g.tenure != nil && g.tenure.term != 0 {
		g.tenure.stream.retire()
	}
}

// whyNotServing returns what keeps a leader from taking requests, other than that it needs time.
func (g *guards) whyNotServing() string {
	switch {
	case g.handover.leaving || g.handover.active || g.silent():
		return "the leader is giving up the lead"
	case !g.hasClusterKey():
		return whyOtherKey
	case g.peers.tooOld() != 0:
		return fmt.Sprintf("member %d runs a program that is too old to work with this one: upgrade it",
			g.peers.tooOld())
	case !g.members.Formed && !g.config.AllowFewerVoters:
		return fmt.Sprintf("the cluster has %d of the %d voters that it needs: add members with \"queend cluster join\", "+
			"or set QUEEN_RAFT_ALLOW_FEWER_VOTERS=true", len(g.members.voters()), minVoters)
	}
	return ""
}

// repeatsProbe notes a message with entries, and reports whether it only repeats a recent one. Raft does
// that at each answer to a heartbeat, and every read causes one.
func (g *guards) repeatsProbe(m *raftpb.Message) bool {
	p := &g.peers.of(m.GetTo()).probe
	if p.term == m.GetTerm() && p.index == m.GetIndex() && g.since(p.sentAt) < probePause {
		return true
	}
	*p = probe{m.GetTerm(), m.GetIndex(), g.now()}
	return false
}

// probe is the last message with entries that a follower has not answered.
type probe struct {
	term, index uint64
	sentAt      int64
}

// probePause is the time before entries that a follower has not answered are sent again.
const probePause = 500 * time.Millisecond
