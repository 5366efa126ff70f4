package cluster

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"queend"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
	"queend/test/faultystore"
)

// awaitBackup waits until a base and the log after it reach the last record, and returns the leader.
func (s *sim) awaitBackup() (leader *simMember) {
	b := s.bucket
	s.await(time.Minute, "the bucket has the last record", func() bool {
		if leader = s.leader(); leader == nil || leader.serving() == nil || b.late > 0 {
			return false
		}
		serving := leader.serving()
		last, status := serving.stream.Last(), serving.replica.Shipper.Status()
		s.check(!status.Forked, "OS10: %v reports a fork", leader)
		return serving.job == nil && serving.digested == last && status.Error == "" && status.Reaches != 0 && b.baseFor(last) != nil
	})
	return leader
}

// baseFor returns the newest base from which the log has ever led to a record, or nil.
func (b *simBucket) baseFor(lsn queend.LSN) (newest *timeline.Base) {
	for i, base := range b.bases {
		if base.LSN <= lsn && lsn <= b.ends[base.Since] && (newest == nil || base.Number > newest.Number) {
			newest = &b.bases[i]
		}
	}
	return newest
}

// simMoment is a record whose digest is known.
type simMoment struct {
	lsn queend.LSN
	at  time.Time // zero for the end of the backup
}

// moments returns those that the bucket must offer (OS16), as a broker's clock shows them. After a step backwards
// a time means its last occurrence, and can be found only from a base after that step.
func (s *sim) moments(b *simBroker) (all []simMoment) {
	clock, records := b.replica.Clock(), s.bucket.records
	wall := func(lsn queend.LSN) int64 { return clock.Wall(records[lsn].timestamp) }
	// The bucket keeps a day more than the window. Two hours of that include the records before a day of a script.
	windowStart := simEpoch + (s.now - simBackupDays*simDay - 2*time.Hour).Microseconds()
	var setBack queend.LSN
	for _, lsn := range slices.Sorted(maps.Keys(records)) {
		if wall(lsn) <= wall(lsn-1) {
			setBack = lsn
			all = slices.DeleteFunc(all, func(m simMoment) bool { return m.at.UnixMicro() >= wall(lsn) })
		}
		_, known := s.digests[lsn]
		if base := s.bucket.baseFor(lsn); known && base != nil && base.LSN >= setBack && wall(lsn) >= windowStart {
			all = append(all, simMoment{lsn, time.UnixMicro(wall(lsn))})
		}
	}
	s.require(len(all) > 0, "OS16: the window has no moment")
	return all
}

// restore restores a moment of the newest timeline, and checks its digest (OS14). It returns the directory, and the copy
// of the bucket that it has used.
func (s *sim) restore(m simMoment) (dir string, bucket *faultystore.Store) {
	ctx, b, bucket := context.Background(), s.bucket, s.bucket.Clone()
	all, err := restore.Survey(ctx, bucket)
	s.require(err == nil, "surveying the bucket: %v", err)
	history, err := restore.Choose(all, b.bases[len(b.bases)-1].Timeline, m.at)
	s.require(err == nil, "OS16: no timeline has record %d: %v", m.lsn, err)
	dir = s.newDir()
	s.checkNoError(os.Mkdir(dir, 0o700), "making a directory")
	now := func() time.Time { return time.UnixMicro(simEpoch).Add(s.now) }
	got, err := restore.Run(ctx, restore.Request{Bucket: bucket, History: history, To: m.at, Dir: dir, Now: now, Note: func(damage error) {
		s.check(false, "OS16: a base before record %d is not whole: %v", m.lsn, damage)
	}})
	s.require(err == nil, "OS16: restoring record %d: %v", m.lsn, err)
	s.require(got.LSN == m.lsn, "OS14: a restore to the time of record %d has ended at record %d", m.lsn, got.LSN)
	s.require(got.Digest == s.digests[m.lsn], "OS14: record %d is restored with the digest %x, and had %x", m.lsn, got.Digest, s.digests[m.lsn])
	s.checkNoError(verify(dir), "OS14: verifying a restored directory")
	return dir, bucket
}

// auditMoment restores a moment, and reads all its messages if any have been offloaded (OS29).
func (s *sim) auditMoment(m simMoment) {
	dir, bucket := s.restore(m)
	if len(s.bucket.objects) > 0 {
		node := s.openNode(engine.Config{Dir: dir, Objects: simObjectConfig(bucket)})
		if node.Offloader.Status().Runs > 0 {
			s.auditNode(fmt.Sprint("OS29: the restore of record ", m.lsn), node)
			s.reach("offload: restores with cold messages")
		}
		s.abandon(node)
	}
	s.checkNoError(os.RemoveAll(dir), "deleting a directory")
}

// abandon closes a single node without a last shipment or checkpoint.
func (s *sim) abandon(node *broker.Broker) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s.require(node.Close(ctx) == nil, "a single node cannot be closed")
}

// simRestoresPerSeed is enough for simMustRestore.
const simRestoresPerSeed = 6

// auditBackup restores up to a number of random moments, and the last one. It follows auditMessages.
func (s *sim) auditBackup(restores int) {
	b := s.awaitBackup().serving()
	moments := s.moments(b)
	s.require(moments[len(moments)-1].lsn == b.digested, "OS16: the time of the last record, %d, cannot be restored", b.digested)
	for _, i := range s.random.Perm(len(moments))[:min(restores, len(moments))] {
		m := moments[i]
		s.auditMoment(m)
		s.reach(simRestores)
		if records := s.bucket.records; records[s.bucket.baseFor(m.lsn).LSN].term != records[m.lsn].term {
			s.reach("bucket: restores across a change of leader")
		}
	}
	dir, bucket := s.restore(simMoment{lsn: b.digested})
	node := s.openNode(engine.Config{Dir: dir, Objects: simObjectConfig(bucket)})
	for p, seen := range s.ledger.ends {
		end := simEndOf(b.replica.Broker, p) // later than seen, if a push with an unknown outcome was purged before any read
		got, err := s.readPartition(context.Background(), node, p)
		s.require(err == nil && got == end && got >= seen, "OS14: the restored %v ends at %d, the leader's at %d, and clients saw %d: %v", p, got, end, seen, err)
	}
	s.require(node.Close(context.Background()) == nil, "a restored node cannot be closed")
}

func simEndOf(b *broker.Broker, p simPartition) (end queend.Offset) {
	e := b.Engine
	e.Locked(func() {
		end = e.State.Partition(e.State.Queue(state.DefaultTenant, p.queue), p.name).End
	})
	return end
}

const simRestores = "bucket: restores to a random moment"

// openNode opens a single node, which the caller drives directly.
func (s *sim) openNode(c engine.Config) *broker.Broker {
	m := &simMember{sim: s, key: simKey}
	if len(s.members) > 0 {
		m = s.members[0]
	}
	c.Manual, c.Sync, c.LogWriter, c.EncryptionKey, c.Now = true, log.SyncNever, log.WriterTidwall, m.key, m.wall
	c.StatDisk = func(string) (used, total uint64, err error) { return 1 << 30, 100 << 30, nil }
	node, err := broker.Open(c)
	s.require(err == nil, "opening a single node: %v", err)
	return node
}

// auditLeaks checks that the bucket has only what its window needs (OS16). No base may have failed in that time.
func (s *sim) auditLeaks() {
	b := s.bucket
	// The manifests are kept a day longer than the window, and the first is the last one before that.
	limit := simEpoch + (s.now - (simBackupDays+1)*simDay).Microseconds()
	var first timeline.Base
	for _, base := range b.bases {
		if base.Began <= limit && base.Number > first.Number {
			first = base
		}
	}
	// Deleting what is needed from a copy must leave nothing.
	ctx, rest := context.Background(), b.Clone()
	t := timeline.Timeline{Store: rest, ID: first.Timeline}
	for _, base := range b.bases {
		if base.Number >= first.Number {
			s.checkNoError(t.DeleteBase(ctx, base.Number), "deleting a manifest")
			for part := range base.Parts() {
				s.checkNoError(t.DeletePart(ctx, part), "deleting a part")
			}
		}
	}
	s.checkNoError(t.Logs(ctx, first.Log, func(e timeline.LogEntry) bool { return t.DeleteLog(ctx, e.Key) == nil }), "deleting the log")
	for _, key := range rest.Keys() {
		s.require(simFolder(key) == "OWNER" || simFolder(key) == "probe", "OS16: %s has leaked", key)
	}
}
