package cluster

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/state"
	"queend/internal/store"
)

func assertRefused(t *testing.T, err error, code ChangeCode) {
	t.Helper()
	refusal, ok := errors.AsType[*ChangeError](err)
	assert.Assert(t, ok && refusal.Code == code, "%#v, want %s", err, code)
}

// awaitVoters waits until the leader lists exactly these members, all as voters.
func (c testCluster) awaitVoters(members ...*testMember) {
	eventually(c[0].t, "the members are as expected", func() bool {
		leader, _ := c.leader()
		listed := map[uint64]bool{}
		for _, m := range leader.Status().Members {
			listed[m.ID] = m.Voter
		}
		for _, m := range members {
			if !listed[m.Status().Self] {
				return false
			}
		}
		return len(listed) == len(members)
	})
}

func TestAChangeThatWouldLoseTheMajorityIsRefused(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	down := c.follower()
	up, downID := c.otherThan(down), down.Status().Self
	down.stop()

	assertRefused(t, leader.Remove(t.Context(), up.Status().Self), CodeNoQuorum) // before it could be missed
	assert.Equal(t, leader.Status().Spare, 0)
	assertRefused(t, leader.Remove(t.Context(), leader.Status().Self), CodeNoQuorum)
	assertRefused(t, leader.SetVoters(t.Context(), []uint64{leader.Status().Self, downID}), CodeNoQuorum)
	assertRefused(t, leader.Transfer(t.Context(), downID), CodeLearnerBehind)
	assertRefused(t, leader.Remove(t.Context(), maxMemberID+1), CodeNotAMember)
	assertRefused(t, up.Remove(t.Context(), downID), CodeNotLeader)
	assert.Equal(t, len(leader.Status().Members), 3)

	for range 2 {
		assert.NilError(t, leader.Remove(t.Context(), downID))
	}
	push(t, b, 0, 1)
	down.start()
	assert.ErrorContains(t, down.failure(), "has been removed")
}

func TestSetVotersRemovesADeadVoterBeforeALiveOne(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	var down *testMember // the follower that is listed last
	for _, listed := range leader.Status().Members {
		if i := slices.IndexFunc(c, func(m *testMember) bool { return m.Status().Self == listed.ID }); c[i] != leader {
			down = c[i]
		}
	}
	down.stop()
	eventually(t, "the follower is missed", func() bool { return leader.Status().Spare == 0 })

	assert.NilError(t, leader.SetVoters(t.Context(), []uint64{leader.Status().Self}))
	assert.Equal(t, len(leader.Status().Members), 1)
	push(t, b, 0, 1)
}

func TestALearnerIsPromotedOnlyWhenItHasCaughtUp(t *testing.T) {
	c := startCluster(t, nil)
	leader, _ := c.leader()
	m := newTestMember(t)
	id, _, err := Join(m.config.Broker.Dir, m.address, leader.address)
	assert.NilError(t, err)
	for range 2 {
		assert.NilError(t, leader.AddLearner(t.Context(), id.Member, m.address))
	}
	assertRefused(t, leader.AddLearner(t.Context(), id.Member, "127.0.0.1:1"), CodeAddressMismatch)
	assertRefused(t, leader.Promote(t.Context(), []uint64{id.Member}, false), CodeLearnerBehind)
	m.start()
	c.awaitVoters(c[0], c[1], c[2], m)
}

func TestFiveVotersSurviveTheLossOfTwo(t *testing.T) {
	c := startCluster(t, nil)
	for range 2 {
		m := newTestMember(t)
		m.joinThrough(c[1])
		c = append(c, m)
	}
	c.awaitVoters(c...)
	c.awaitReady()
	leader, b := c.leader()
	push(t, b, 0, 10)
	c.follower().stop()
	leader.stop()
	_, b = c.leader()
	push(t, b, 10, 20)
	assertMessages(t, b, 20)
}

func TestTheLeaderHandsOverBeforeItIsRemoved(t *testing.T) {
	c := startCluster(t, nil)
	first, _ := c.leader()
	wanted := c.follower()
	assert.NilError(t, first.Transfer(t.Context(), wanted.Status().Self))
	second, _ := c.leader()
	assert.Assert(t, second == wanted)

	c.awaitReady()
	id := second.Status().Self
	eventually(t, "another member could lead", func() bool {
		refusal, _ := errors.AsType[*ChangeError](second.Remove(t.Context(), id))
		return refusal.Code == CodeNotLeader
	})
	third, b := c.leader()
	assert.NilError(t, third.Remove(t.Context(), id))
	assert.ErrorContains(t, second.failure(), "has been removed")
	push(t, b, 0, 1)
}

func TestAMemberWithALostDirectoryIsReplacedAtItsAddress(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	push(t, b, 0, 10)
	m := c.follower()
	old := m.Status().Self
	m.stop()
	assert.NilError(t, os.RemoveAll(m.config.Broker.Dir))
	m.joinThrough(leader)
	assert.ErrorContains(t, m.failure(), "queend cluster replace")
	m.stop()

	_, _, err := Replace(Replacement{Dir: m.config.Broker.Dir, Peer: leader.address})
	assert.NilError(t, err)
	m.start()
	c.awaitVoters(c...)
	assert.Assert(t, m.Status().Self != old)
	c.awaitEqualDigests()
}

func TestAReplacementAtAnotherAddressCatchesUpBeforeTheOldMemberGoes(t *testing.T) {
	c := startCluster(t, nil)
	old, b := c.leader()
	push(t, b, 0, 10)
	m := newTestMember(t)
	r := Replacement{Dir: m.config.Broker.Dir, Peer: old.address, Advertise: m.address, Member: old.Status().Self}
	first, _, err := Replace(r)
	assert.NilError(t, err)
	again, kept, err := Replace(r)
	assert.Assert(t, again == first && kept == "" && err == nil, err)
	m.start()
	assert.ErrorContains(t, old.failure(), "has been removed")
	assert.Assert(t, m.Status().Loaded)
	old.stop()
	c = append(c.running(), m)
	c.awaitVoters(c...)
	c.awaitEqualDigests()
}

func TestALeaderWithADamagedSegmentHandsOverAndIsReplaced(t *testing.T) {
	c := startCluster(t, nil)
	m, b := c.leader()
	push(t, b, 0, 100)
	damageSegment(t, m, b)
	_, err := b.Query.Fetch(t.Context(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: "q", MaxBytes: 1 << 20}}})
	assert.Assert(t, err != nil)

	eventually(t, "it has handed over", b.Retired)
	leader, b := c.leader()
	assert.Assert(t, leader != m)
	assertMessages(t, b, 100)

	eventually(t, "the damage is stored", func() bool {
		marks, err := filepath.Glob(filepath.Join(m.config.Broker.Dir, "replica", "*", "DAMAGED"))
		return err == nil && len(marks) == 1
	})
	m.stop()
	m.start()
	assert.Assert(t, strings.Contains(strings.Join(m.Local().Telemetry.Health().Damaged, ""), ".seg"), "a restart has hidden the damage")
	eventually(t, "the leader hears of it again", func() bool {
		return slices.ContainsFunc(leader.Status().Members, func(s MemberStatus) bool { return s.Damaged && s.Reachable })
	})

	m.stop()
	_, kept, err := Replace(Replacement{Dir: m.config.Broker.Dir, Peer: leader.address})
	assert.NilError(t, err)
	m.start()
	c.awaitVoters(c...)
	_, err = os.Stat(filepath.Join(kept, "MEMBER"))
	assert.NilError(t, err, "the old files are kept")
}

func TestALeaderThatCannotApplyTheLogHandsOver(t *testing.T) {
	c := startCluster(t, func(c testCluster) { c[2].config.Broker.TailBytes = 1 << 10 })
	stuck := c[2]
	first, b := c.leader()
	assert.Assert(t, first != stuck)
	segments, err := filepath.Glob(filepath.Join(stuck.config.Broker.Dir, "replica", "*", "segments"))
	assert.Assert(t, len(segments) == 1 && err == nil)
	assert.NilError(t, os.Rename(segments[0], segments[0]+".away")) // so that every flush fails
	push(t, b, 0, 500)
	push(t, b, 500, 501)

	eventually(t, "its problem is known", func() bool { return first.Status().Spare == 0 })
	eventually(t, "it has been given the lead", func() bool { return first.Transfer(t.Context(), stuck.Status().Self) == nil })
	leader, b := c.leader()
	assert.Assert(t, leader != stuck)
	assertMessages(t, b, 501)
}

// damageSegment flushes the messages of a leader, and overwrites the file with zeros.
func damageSegment(t *testing.T, m *testMember, b *broker.Broker) {
	assert.NilError(t, b.Backup(t.Context(), discardBackup{})) // which flushes
	segments, err := filepath.Glob(filepath.Join(m.config.Broker.Dir, "replica", "*", "segments", "*.seg"))
	assert.Assert(t, len(segments) == 1 && err == nil)
	content, err := os.ReadFile(segments[0])
	assert.NilError(t, err)
	assert.NilError(t, os.WriteFile(segments[0], make([]byte, len(content)), 0o600))
}

// discardBackup is a sink that keeps nothing.
type discardBackup struct{}

func (discardBackup) Begin(store.Moment) error           { return nil }
func (discardBackup) Add(string, int64, io.Reader) error { return nil }

func TestForcedRecoveryFoundsANewClusterOnTheSurvivorsLog(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	push(t, b, 0, 10)
	c.awaitEqualDigests()
	survivor, before := c.follower(), leader.Status().Cluster
	for _, m := range c {
		m.stop()
	}
	declined := errors.New("declined")
	_, err := Recover(survivor.config.Broker, func(s Survivor) error {
		assert.Assert(t, s.Cluster == before && len(s.Others) == 2 && s.LSN > 0, "%+v", s)
		return declined
	})
	assert.ErrorIs(t, err, declined)
	id, err := Recover(survivor.config.Broker, func(s Survivor) error {
		assert.Equal(t, s.Cluster, before)
		return nil
	})
	assert.NilError(t, err)
	assert.Assert(t, id.Cluster != before)

	survivor.start()
	for _, m := range c {
		if m != survivor {
			_, _, err := Replace(Replacement{Dir: m.config.Broker.Dir, Peer: survivor.address})
			assert.NilError(t, err)
			m.start()
		}
	}
	c.awaitVoters(c...)
	_, b = c.leader()
	push(t, b, 5, 15)
	assertMessages(t, b, 15)
	c.awaitEqualDigests()
}

func TestMembersCompareTheirDigestsInEachPeriod(t *testing.T) {
	var ahead atomic.Int64
	c := startCluster(t, func(c testCluster) {
		for _, m := range c {
			m.config.Broker.Now = func() int64 { return time.Now().UnixMicro() + ahead.Load() }
		}
	})
	leader, b := c.leader()
	push(t, b, 0, 1)
	c.awaitEqualDigests()
	faulty := c.follower()
	// A follower applies a record that no leader has made, and takes it for the one that it has already.
	rec := state.NewRecord(0)
	rec.Add(&state.FlagsSet{PopMaintenance: true})
	faulty.core.mu.Lock()
	tenure := faulty.core.tenure
	faulty.core.mu.Unlock()
	assert.NilError(t, tenure.replica.Apply(tenure.stream.Last(), rec.Encoder.Buf))

	next, began := 1, time.Now()
	eventually(t, "the leader reports exactly that member", func() bool {
		exactly := true
		for _, m := range leader.Status().Members {
			exactly = exactly && m.Diverged == (m.Address == faulty.address)
		}
		if !exactly && next <= 1+int(time.Since(began)/time.Second) { // a checkpoint makes a member skip a period
			leader.core.mu.Lock() // the leader must not take the jump for a stalled commit or a hung disk, and give up
			ahead.Add(engine.DigestPeriod)
			leader.core.advancedAt += engine.DigestPeriod
			leader.core.disk.writeBegan += engine.DigestPeriod
			leader.core.mu.Unlock()
			push(t, b, next, next+1)
			next++
		}
		return exactly
	})
}

func TestALeaderWhoseSnapshotIsDamagedLetsAnotherSendOne(t *testing.T) {
	c := startCluster(t, nil)
	first, b := c.leader()
	push(t, b, 0, 100)
	damageSegment(t, first, b)
	m := newTestMember(t)
	m.joinThrough(first)
	c = append(c, m)
	c.awaitVoters(c...)
	assert.Assert(t, b.Retired())
}

func TestAFullDiskKeepsNoLogForAnAbsentMember(t *testing.T) {
	var used atomic.Uint64
	c := startCluster(t, func(c testCluster) {
		for _, m := range c {
			m.config.Broker.StatDisk = func(string) (uint64, uint64, error) { return used.Load() << 30, 100 << 30, nil }
		}
	})
	leader, b := c.leader()
	absent := c.follower()
	absent.stop()
	push(t, b, 0, 10)
	last := leader.Status().Commit
	push(t, b, 10, 11) // which stores that commit index
	for range 2 {      // each writes a checkpoint
		assert.NilError(t, b.Backup(t.Context(), discardBackup{}))
	}
	assert.Assert(t, leader.Status().FirstIndex <= last)
	used.Store(99)
	eventually(t, "the log is dropped", func() bool { return leader.Status().FirstIndex > last })

	used.Store(0)
	absent.start()
	c.awaitEqualDigests()
	assert.Equal(t, absent.Status().Counters.SnapshotsReceived, uint64(1))
}

func TestTheLogOfAFullMemberSaysWhenPushesGoOn(t *testing.T) {
	t.Parallel()
	m, logged := newTestMember(t), make(lineWriter, 16)
	_, _, err := Init(m.config.Broker, m.address)
	assert.NilError(t, err)
	m.config.Broker.StatDisk = func(string) (uint64, uint64, error) { return 99 << 30, 100 << 30, nil }
	m.config.Broker.Log = slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelError}))
	m.start()
	eventually(t, "an error is logged", func() bool { return len(logged) > 0 })
	line := <-logged
	assert.Assert(t, strings.Contains(line, "pushes are refused unless the members with room are a majority"), line)
}

func TestAConvertedNodeCanBeReplacedBeforeItHasStarted(t *testing.T) {
	m := newTestMember(t)
	b, err := broker.Open(m.config.Broker)
	assert.NilError(t, err)
	push(t, b, 0, 1)
	assert.NilError(t, b.Close(t.Context()))
	_, _, err = Init(m.config.Broker, m.address)
	assert.NilError(t, err)
	_, _, err = Replace(Replacement{Dir: m.config.Broker.Dir, Peer: "127.0.0.1:1"})
	assert.NilError(t, err)
}

func TestTheLeaderIsReplacedAtItsAddressBeforeTheOthersHaveMissedIt(t *testing.T) {
	c := startCluster(t, nil)
	m, _ := c.leader()
	via := c.follower()
	m.stop()
	_, _, err := Replace(Replacement{Dir: m.config.Broker.Dir, Peer: via.address})
	assert.NilError(t, err)
	m.start() // and is told that the leader is at its own address
	eventually(t, "it is a voter", func() bool {
		assert.Equal(t, len(m.failed), 0)
		return m.Status().State == "follower"
	})
}
