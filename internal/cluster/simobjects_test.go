package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/timeline"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/faultystore"
)

// simObject is what the checks remember of an object with offloaded messages.
type simObject struct {
	usedAt           queend.LSN // the last record at which a broker was seen to have runs in it
	retired, deleted bool
}

func (b *simBucket) object(key string) *simObject {
	if b.objects[key] == nil {
		b.objects[key] = &simObject{}
	}
	return b.objects[key]
}

// simObjectsOf returns the objects of a broker by their keys.
func simObjectsOf(b *broker.Broker) map[string]state.Object {
	all, e := map[string]state.Object{}, b.Engine
	e.Locked(func() {
		for o := range e.State.Objects.All() {
			all[store.ObjectKey(&o.ObjectInfo)] = *o
		}
	})
	return all
}

// simPartitionsOf returns the partitions of a broker that clients can read.
func simPartitionsOf(b *broker.Broker) (all []simPartition) {
	e := b.Engine
	e.Locked(func() {
		for p := range e.State.Partitions.All() {
			if p.Listed && !p.Queue.IsInternal() {
				all = append(all, simPartition{p.Queue.Name, p.Name})
			}
		}
	})
	return all
}

// simCaller returns the first of some functions that is among the callers, or "".
func simCaller(functions ...string) string {
	stack := string(debug.Stack())
	for _, name := range functions {
		if strings.Contains(stack, name) {
			return name
		}
	}
	return ""
}

// noteObjects takes the objects of a broker at a committed record. Those with runs must have been uploaded (OS20).
func (p *simProcess) noteObjects(objects map[string]state.Object, lsn queend.LSN) {
	b := p.sim.bucket
	for key, o := range objects {
		if o.Runs > 0 {
			known := b.object(key)
			p.sim.check(known.usedAt != 0 || b.Object(key) != nil, "OS20: %v has runs in %s, which is not in the bucket", p, key)
			known.usedAt = max(known.usedAt, lsn)
		}
	}
}

// checkRetirement checks that a committed event retires an object only after the log that has made it unused is in the
// bucket (OS29).
func (p *simProcess) checkRetirement(ev state.Event) {
	set, isSet := ev.(*state.ObjectSet)
	if !isSet || set.RetiredAt == 0 {
		return
	}
	s, b, key := p.sim, p.sim.bucket, store.ObjectKey(&set.ObjectInfo)
	known, shipped := b.object(key), slices.Max(slices.AppendSeq([]queend.LSN{0}, maps.Values(b.ends)))
	s.check(shipped > known.usedAt, "OS29: %s was in use at record %d, and is retired while the bucket ends with %d", key, known.usedAt, shipped)
	if known.retired = true; known.usedAt == 0 && b.Object(key) != nil {
		s.reach("offload: uploads that were retired without runs")
	}
}

// checkDeletion checks that no base that is left leads to a moment that needs an object (OS29).
func (p *simProcess) checkDeletion(key string) {
	s, b := p.sim, p.sim.bucket
	known := b.object(key)
	s.check(known.retired, "OS29: %v deletes %s, which is not retired", p, key)
	for _, base := range b.bases {
		if base.LSN <= known.usedAt {
			_, err := timeline.Timeline{Store: b.Clone(), ID: base.Timeline}.ReadBase(context.Background(), base.Number)
			s.check(err != nil, "OS29: %v deletes %s, which was in use at record %d, after the base at %d", p, key, known.usedAt, base.LSN)
		}
	}
	if !known.deleted && known.usedAt != 0 {
		s.reach(simDeletions)
	}
	known.deleted = true
}

// readChunk is the read of an object for a request. It takes no time, because a request that waits for the fetch of
// another would wait for neither the log nor the simulated time. It may also run on a goroutine that is no task.
func (c *simBucketClient) readChunk(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	p := c.process
	s, b := p.sim, p.sim.bucket
	fault := faultystore.None
	if s.now < b.downUntil || p.cutFromBucket {
		fault = faultystore.FailBefore
	} else if s.network.rough && s.chance(0.2) {
		fault = p.limitFlips(key, simPick(s, []faultystore.Fault{faultystore.FailBefore, faultystore.CutBody, faultystore.FlipBit}))
	}
	fault = cmp.Or(b.chunkFault, fault)
	b.SetHook(func(context.Context, faultystore.Call) faultystore.Fault { return fault })
	defer b.SetHook(nil)
	data, err := b.GetRange(ctx, key, offset, length)
	if p.seen.coldReads++; err != nil {
		p.seen.coldFailures++
	}
	switch fault { //nolint:exhaustive // the others are counted as answers
	case faultystore.CutBody:
		s.reach("offload: cut chunks")
	case faultystore.FlipBit:
		s.reach("offload: chunks with a flipped bit")
	}
	s.trace("%v reads a chunk: %t", p, err == nil)
	return data, err
}

// limitFlips lets a process misread each object once. After a second time it would rightly report the object as lost.
func (p *simProcess) limitFlips(key string, fault faultystore.Fault) faultystore.Fault {
	if fault != faultystore.FlipBit || simFolder(key) != "cold" {
		return fault
	}
	if slices.Contains(p.seen.flipped, key) {
		return faultystore.None
	}
	p.seen.flipped = append(p.seen.flipped, key)
	return fault
}

func simIsUnavailable(err error) bool {
	refusal, refused := errors.AsType[*engine.Refusal](err)
	return refused && refusal.Code == engine.CodeStorageUnavailable
}

// explainsUnavailable reports whether an error is 503 storage_unavailable, from a broker that has a cause for it.
func (b *simBroker) explainsUnavailable(err error) bool {
	return simIsUnavailable(err) && (b.process.seen.coldFailures > 0 || b.retired())
}

// explainsOffloadFailure reports whether the simulation has caused an error of offloading. A lost object has no such
// cause.
func (p *simProcess) explainsOffloadFailure(err error) bool {
	switch text := err.Error(); {
	case errors.Is(err, backup.ErrWrongBucket):
		return p.noURL
	case strings.Contains(text, "while a member cannot read the bucket"):
		p.sim.reach(simVoterLacks)
		return true
	case strings.Contains(text, "is not read back as it was uploaded"):
		return slices.ContainsFunc(p.seen.flipped, func(key string) bool { return strings.Contains(text, key) })
	case strings.Contains(text, "while the log cannot be shipped"): // whose own error needs a cause
		return true
	}
	return p.broker != nil && p.broker.explainsUnavailable(err)
}

const (
	simVoterLacks = "offload: waits for a member that cannot read"
	simDeletions  = "offload: deletions of objects that were in use"
	simRewrites   = "offload: rewrites"
)

// offloadEagerly prepares a seed that offloads. An object takes several calls in a row, so fewer of them fail.
func (s *sim) offloadEagerly(eager bool) {
	s.bucket.eager, s.bucket.faultRate = eager, s.bucket.faultRate/2
	for _, m := range s.members {
		if m.process.currentBroker() != nil {
			m.process.broker.replica.Broker.Offloader.Eager = eager
		}
	}
}

// awaitOffloaded waits until it is committed that all messages of the archive are in the bucket.
func (s *sim) awaitOffloaded() {
	s.await(2*time.Minute, "the archive is offloaded", func() (done bool) {
		leader := s.leader()
		if leader == nil || leader.serving() == nil {
			return false
		}
		b := leader.serving()
		e := b.replica.Broker.Engine
		e.Locked(func() {
			done = b.stream.Durable() == b.stream.Last()
			for p := range e.State.Partitions.All() {
				done = done && (p.Queue.Name != simArchive[0].queue || p.LocalStart() == p.End)
			}
		})
		return done
	})
}

// awaitRewritten waits until no object is in use that has held purged messages for a day (OS28).
func (s *sim) awaitRewritten() {
	s.await(2*time.Minute, "the purged messages are rewritten", func() bool {
		leader := s.leader()
		if leader == nil || leader.serving() == nil {
			return false
		}
		b := leader.serving().replica
		for _, o := range simObjectsOf(b.Broker) {
			if o.Runs > 0 && o.PurgedAt != 0 && b.Clock().Now()-o.PurgedAt >= state.Day {
				return false
			}
		}
		return true
	})
}

// auditObjectLeaks deletes the archive, and checks that the bucket soon has only objects that are in use (OS29).
func (s *sim) auditObjectLeaks() {
	s.deleteArchive()
	for day := 0; ; day++ {
		objects := simObjectsOf(s.awaitBackup().serving().replica.Broker)
		for _, key := range s.bucket.Keys() {
			_, named := objects[key]
			s.require(named || simFolder(key) != "cold", "OS20: %s has leaked", key)
		}
		maps.DeleteFunc(objects, func(_ string, o state.Object) bool { return o.Runs > 0 })
		if len(objects) == 0 {
			return
		}
		s.require(day < simBackupDays+4, "OS29: after %d days, %d unused objects are left", day, len(objects))
		s.passDays(1)
	}
}

// runDays is the second part of a seed that offloads. Each day begins with a jump and with faults, which then meet the
// uploads, rewrites and deletions that have become due.
func (s *sim) runDays() {
	s.maxDrift = 0 // or each day would end with a step of the clock
	for _, m := range s.members {
		m.stop()
		m.rate = 1
	}
	s.heal()
	s.awaitAgreement()
	for range simBackupDays + 4 {
		s.beginDay()
		s.now += 15 * time.Minute // a leader that starts with a wrong clock may miss so much
		clients := &simClients{sim: s}
		clients.every(400*time.Millisecond, s.useArchive)
		clients.every(time.Second, s.useSideQueue)
		s.injectFaults(time.Millisecond)
		s.heal()
		clients.stop()
		s.awaitQuiet()
		countsAsFull := func(m *simMember) bool {
			if m.process == nil {
				return false
			}
			return m.process.foundDiskFull || m.process.core.room.full
		}
		for slices.ContainsFunc(s.members, countsAsFull) {
			s.runFor(2 * time.Second) // until its next check, of which the others must hear
		}
		s.do(s.endMaintenance)
		s.awaitBaseOfToday()
		s.awaitRewritten()
	}
	s.auditMembers()
	s.do(s.auditMessages)
	s.auditBackup(2)
	s.auditObjectLeaks()
}
