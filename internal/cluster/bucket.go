package cluster

import (
	"fmt"
	"slices"
	"time"
)

// Each member frees its copy of offloaded messages, so each must be able to read them from the bucket (OS22). One that
// cannot has no trouble in the sense of fitness.go: it stores, votes and counts as a spare as well as any other.

// bucketGrace is longer than the members' checks of the bucket can be apart, when it fails for all or comes back.
const bucketGrace = 15 * time.Second

// bucketAccess follows which members can read the bucket.
type bucketAccess struct {
	*shared
	peers    *peers
	handover *handover

	// The result of this member's last check. Both are zero while that is unknown or does not matter.
	reads   bool
	failure string

	bestAt int64 // when this member last had no reason to hand over
}

// check must be called on every tick.
func (a *bucketAccess) check() {
	if t := a.tenure; t != nil && !t.retired() { // the last result stands during a reload
		reads, err := t.replica.ReadsBucket()
		switch a.reads, a.failure = reads, ""; {
		case err != nil:
			a.failure = fmt.Sprintf("%.300s", err)
		case a.config.Broker.Objects.Store == nil && len(a.othersThat(true)) > 0: // only the others know that it matters
			a.failure = "QUEEN_OBJECT_URL is not set"
		}
		t.replica.SetVotersReadBucket(reads && len(a.othersThat(false)) == 0)
	}
	a.handOverIfCutOff()
}

// othersThat returns the other reachable voters that have reported that they read the bucket, or those that have not.
func (a *bucketAccess) othersThat(read bool) []uint64 {
	return slices.DeleteFunc(a.members.voters(), func(id uint64) bool {
		p := a.peers.of(id)
		return id == a.self || !a.peers.reachable(p) || p.ReadsBucket != read
	})
}

// handOverIfCutOff passes the lead on if this member cannot read the bucket, and another can.
func (a *bucketAccess) handOverIfCutOff() {
	to := a.successor()
	if to == 0 {
		a.bestAt = a.now()
	} else if a.since(a.bestAt) >= bucketGrace && !a.handover.active {
		a.logger.Warn("cluster: this member cannot read the bucket, and another can", "error", a.failure)
		a.bestAt = a.now()
		a.handover.begin(to)
	}
}

// successor returns a member that should lead in place of this one, or 0. It leaves out those that would pass the lead
// back because of their disks (CL29).
func (a *bucketAccess) successor() uint64 {
	if !a.leads() || a.failure == "" {
		return 0
	}
	slow := max(slowWrite, slowFactor*a.disk.times.mean(0))
	for _, id := range a.othersThat(true) {
		if a.handover.couldLead(id) && a.peers.isFit(id) && a.peers.of(id).WriteTime < slow {
			return id
		}
	}
	return 0
}
