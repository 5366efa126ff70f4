package cluster

import "queend/internal/queue/erase"

// The broker scrubs its own replica after an erasure (OS42). A member has further copies of the data, which only the
// core knows: the replicas that snapshots have replaced, a snapshot that is arriving, and the files that were set
// aside.

// erasures follows how far the members have scrubbed their files.
type erasures struct {
	*shared
	peers    *peers
	receiver *receiver

	cleared int64  // the last erasure for which those copies are gone
	replica string // the one for which that holds
	failure string // why they could not be deleted
}

// check must be called on every tick.
func (e *erasures) check() {
	t := e.tenure
	if t == nil || t.retired() {
		return
	}
	if through := t.replica.ErasureProgress().Through; through > e.progress().Through {
		e.clear(through)
	}
	if e.leads() {
		t.replica.SetErasureMembers(e.ofMembers())
	}
}

// hasOneReplica reports whether the loaded broker's files are the only ones that the member uses or may come to use.
func (e *erasures) hasOneReplica() bool {
	rc := e.receiver
	arriving := rc.receiving || rc.installing || rc.leftover
	return !arriving && len(e.disk.replaced) == 0 && e.tenure.stream.log == e.disk.log
}

func (e *erasures) clear(through int64) {
	if e.running[jobCleanup] || !e.hasOneReplica() {
		return
	}
	if e.failure != "" && e.ticks%compactTicks != 0 {
		return
	}
	replica := e.disk.replica
	e.startJob(jobCleanup, func() (func(), error) {
		deleted, err := e.dir.RemoveErased(replica, through)
		for _, path := range deleted {
			e.logger.Warn("erase: deleting what was set aside", "path", path)
		}
		return func() {
			e.failure = ""
			if err != nil {
				e.failure = err.Error()
			} else {
				e.cleared, e.replica = through, replica
			}
		}, nil
	})
}

// progress is that of this member. It goes back when a snapshot arrives, which may be from before an erasure.
func (e *erasures) progress() (p erase.Progress) {
	t := e.tenure
	if t == nil || t.retired() || !e.hasOneReplica() {
		return erase.Progress{Doing: "loading its state, or receiving a snapshot"}
	}
	p = t.replica.ErasureProgress()
	cleared := e.cleared
	if e.replica != e.disk.replica {
		cleared = 0
	}
	if p.Through > cleared {
		p.Through, p.Doing = cleared, "deleting old replicas"
		if e.failure != "" {
			p.Doing += ", after a failure: " + e.failure
		}
	}
	return p
}

func (e *erasures) ofMembers() (all []erase.Member) {
	for _, m := range e.members.Members {
		p := e.peers.of(m.ID)
		one := erase.Member{ID: m.ID, Address: m.Address, Reachable: e.peers.reachable(p), Progress: p.Erasure}
		if m.ID == e.self {
			one.Reachable, one.Progress = true, e.progress()
		}
		all = append(all, one)
	}
	return all
}
