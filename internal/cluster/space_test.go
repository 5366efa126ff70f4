package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// smallDisk is a disk that holds the directory of a member and a filler.
type smallDisk struct {
	size   int64
	filler atomic.Int64
	peak   atomic.Int64 // percent
}

func (m *testMember) useDisk(size int64) *smallDisk {
	d, dir := &smallDisk{size: size}, m.config.Broker.Dir
	m.config.Broker.StatDisk = func(string) (uint64, uint64, error) {
		used, err := datadir.Size(dir)
		used += d.filler.Load()
		d.peak.Store(max(d.peak.Load(), used*100/size))
		return uint64(used), uint64(size), err
	}
	return d
}

// problemOf returns the problem of another member, as this one sees it.
func (m *testMember) problemOf(other *testMember) string {
	for _, status := range m.Status().Members {
		if status.Address == other.address {
			return status.Problem
		}
	}
	return ""
}

func (m *testMember) incoming() string {
	return datadir.MemberDir{Path: m.config.Broker.Dir}.Incoming()
}

func exists(t *testing.T, path string) bool {
	there, err := datadir.Exists(path)
	assert.NilError(t, err)
	return there
}

func TestCL31MemberWithoutRoomSaysSoAndMendsByItself(t *testing.T) {
	t.Parallel()
	first, b := startAlone(t, func(*engine.Config) {})
	fill(t, b, 4)
	m := newTestMember(t)
	disk := m.useDisk(16 << 20)
	disk.filler.Store(12 << 20)
	m.joinThrough(first)
	eventually(t, "the leader knows why", func() bool { return strings.Contains(first.problemOf(m), "no room for a snapshot: it needs 42") })
	assert.Assert(t, strings.Contains(m.Status().NotReady, "no room for a snapshot"))
	assert.Assert(t, !exists(t, m.incoming()))

	disk.filler.Store(0)
	eventually(t, "it is a voter", func() bool { return m.Status().State == "follower" && first.problemOf(m) == "" })
	assert.Assert(t, disk.peak.Load() < 85)
}

func TestCL31SnapshotThatOutgrowsItsRoomStopsBeforeTheDiskIsFull(t *testing.T) {
	t.Parallel()
	m := newTestMember(t)
	disk := m.useDisk(1 << 20)
	m.found()
	receive := func() (*snapshotReceipt, error) {
		return m.core.receiveSnapshot("127.0.0.1:1", &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(), To: new(m.core.self), Snapshot: &raftpb.Snapshot{
				Data:     mustMarshal(snapshotData{LSN: 9, Members: membership{Version: 1}.encode(), Need: 1000}),
				Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(9)), Term: new(uint64(9))},
			},
		})
	}
	var r *snapshotReceipt
	eventually(t, "it takes a snapshot", func() bool {
		var err error
		r, err = receive()
		return err == nil
	})
	assert.NilError(t, errors.Join(r.reserve(), r.expect(1000), os.MkdirAll(m.incoming(), 0o700)))
	err := r.expect(disk.size)
	assert.ErrorContains(t, err, "no room")
	assert.Assert(t, strings.Contains(m.problemOf(m), "no room"))
	r.end(err)
	eventually(t, "the files are deleted", func() bool { return !exists(t, m.incoming()) })
}

func TestCL31StartOnAFullDiskDeletesWhatATransferHasLeft(t *testing.T) {
	t.Parallel()
	m := newTestMember(t)
	m.useDisk(1 << 20)
	_, _, err := Join(m.config.Broker.Dir, m.address, "127.0.0.1:1")
	assert.NilError(t, errors.Join(err, os.Mkdir(m.incoming(), 0o700)))
	assert.NilError(t, os.WriteFile(filepath.Join(m.incoming(), "part"), make([]byte, 1<<20), 0o600))
	c, err := openCore(m.config, offlineHost{})
	assert.NilError(t, err)
	assert.Check(t, !exists(t, m.incoming()))
	assert.NilError(t, c.close())
}

func TestCL31HungReceiverHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	first, _ := startAlone(t, func(*engine.Config) {})
	hung, other := newTestMember(t), newTestMember(t)
	reached, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	reach := sync.OnceFunc(func() { close(reached) })
	hung.config.Broker.StatDisk = func(string) (uint64, uint64, error) {
		reach()
		<-resume
		return 0, 0, nil
	}
	hung.joinThrough(first)
	<-reached
	other.joinThrough(first)
	eventually(t, "the other is a voter", func() bool { return other.Status().State == "follower" })
}

// dropLogOf stops a member, and makes the leader drop the entries that it would need.
func (s *sim) dropLogOf(m, leader *simMember) {
	has := m.process.core.lastIndex
	m.kill()
	for began := s.now; leader.process.core.disk.log.Base().Index <= has; s.runFor(200 * time.Millisecond) {
		s.require(s.now-began < 5*time.Minute, "the log is never dropped")
		leader.process.core.peers.of(m.id).Stable = 1 << 62
		s.mustPush(leader)
	}
}

func TestScriptedReleasedMemberTakesOnlyASnapshotAlsoFromANewLeaderCL32(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		m, next := followers[0], followers[1]
		s.dropLogOf(m, leader)
		s.network.tight = true
		m.start()
		replica, last := m.process.core.disk.replica, m.process.core.lastIndex
		s.await(simRecovery, "it has released its files", func() bool { return !exists(s.t, filepath.Join(replica, "segments")) })
		m.kill()
		leader.kill()
		s.checkNoError(verify(m.dir), "verifying the released member")
		s.require(next.process.core.disk.log.Base().Index <= last, "the next leader has dropped the entries too")

		s.network.intercept = func(from, _ *simMember, sent *raftpb.Message) bool {
			acknowledges := sent.GetType() == raftpb.MsgAppResp && !sent.GetReject()
			campaigns := sent.GetType() == raftpb.MsgPreVote || sent.GetType() == raftpb.MsgVote
			s.check(from != m || m.process.core.disk.replica != replica || !acknowledges && !campaigns, "CL32: it sends %v", sent.GetType())
			return false
		}
		m.start()
		s.require(m.process.core.lastIndex == last, "CL32: it has forgotten where its log ends")
		s.require(s.awaitLeader() == next, "CL32: the released member leads")
		s.mustPush(next)
		s.require(m.process.core.counters.SnapshotsReceived == 1, "it has got no snapshot")
		s.network.intercept = nil
		leader.start()
	})
}

func TestScriptedMemberKeepsItsFilesWhileOnlyTheLeaderHasTheDataCL32(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		m := followers[0]
		s.dropLogOf(m, leader)
		s.network.tight = true
		followers[1].kill()
		m.start()
		s.await(simRecovery, "it has a snapshot", func() bool { return m.process.core.counters.SnapshotsReceived == 1 })
		s.require(s.reached["released replicas"] == 0, "CL32: it has released its files")
		followers[1].start()
	})
}

func TestScriptedFailingSnapshotsBackOffCL31(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		m := followers[0]
		s.dropLogOf(m, leader)
		m.start()
		m.process.core.receiver.receiving = true // so it refuses each
		s.runFor(20 * time.Second)
		failures := leader.process.core.peers.of(m.id).delivery.failures
		s.require(failures == 4, "CL31: %d attempts in 20 s", failures)
		s.requireProblem(leader, m, "the snapshot that it receives makes no progress")
		m.process.core.receiver.receiving = false
	})
}
