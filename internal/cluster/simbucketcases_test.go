package cluster

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/engine"
)

const simDay = 24 * time.Hour

// bucketScript is script with a bucket, which has a base. In the end every moment of the window is restored.
func bucketScript(t *testing.T, run func(s *sim, leader *simMember, followers []*simMember)) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.useBucket()
		leader := s.awaitBackup()
		run(s, leader, s.others(leader))
		s.heal()
		s.awaitAgreement()
		s.do(s.auditMessages)
		s.auditBackup(math.MaxInt)
	})
}

// beginDay makes a base due, with a record just before. Time jumps, as if all members had been paused.
func (s *sim) beginDay() {
	s.mustPush(s.awaitLeader())
	s.now += simDay
}

// passDays lets each day end with a base, and with the deletions that follow it.
func (s *sim) passDays(n int) (leader *simMember) {
	for range n {
		s.beginDay()
		leader = s.awaitBaseOfToday()
	}
	return leader
}

func (s *sim) awaitBaseOfToday() *simMember {
	s.await(time.Minute, "there is a new base", func() bool {
		return slices.ContainsFunc(s.bucket.bases, func(b timeline.Base) bool { return b.Began > simEpoch+(s.now-time.Hour).Microseconds() })
	})
	return s.awaitBackup()
}

// restoreWindow restores every moment of the window.
func (s *sim) restoreWindow(b *simBroker) {
	for _, m := range s.moments(b) {
		s.auditMoment(m)
	}
}

func TestScriptedCallsOfADeposedLeaderArriveDaysLateOS10(t *testing.T) {
	skipIfShort(t)
	// After two days the key of an upload is taken. After four it has expired, and is free again.
	for name, late := range map[string]struct {
		call string
		days int
	}{
		"log": {"Write log", 2}, "expired log": {"Write log", 4},
		"manifest": {"Write base", 2}, "expired manifest": {"Write base", 4},
		"deletions": {"Delete base", 2},
	} {
		t.Run(name, func(t *testing.T) {
			bucketScript(t, func(s *sim, old *simMember, _ []*simMember) {
				s.bucket.before = func(p *simProcess, call string) {
					if call == late.call {
						old, s.bucket.before = p.simMember, nil
						old.pause(time.Duration(late.days)*simDay + time.Hour)
					}
				}
				for day := 0; s.bucket.before != nil; day++ {
					s.require(day < 5, "no leader has called %s", late.call)
					s.beginDay()
					s.runUntil(3*time.Second, func() bool { return s.bucket.before == nil })
				}
				stale := old.serving()
				s.bucket.downUntil = math.MaxInt64 // so that the next object has more than the old leader's log
				s.mustPush(s.depose(old))
				s.bucket.downUntil = 0
				s.awaitBackup()
				s.passDays(late.days)

				keys := s.bucket.Keys()
				s.now = old.process.pausedUntil
				s.await(time.Minute, "the deposed leader has made its last call", func() bool { return stale.job == nil })
				s.require(late.days == 2 || !slices.Equal(keys, s.bucket.Keys()), "the expired key has not been written again")
				s.restoreWindow(s.awaitBackup().serving())
				s.reconnect()
				s.passDays(simBackupDays + 2)
				s.auditLeaks()
			})
		})
	}
}

func TestScriptedDeposedLeaderDoesNotTakeTheFirstTimelineForAnotherBackupOS36(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.useBucket()
		var old *simMember
		s.bucket.before = func(p *simProcess, call string) {
			if call == "List " {
				old, s.bucket.before = p.simMember, nil
				s.sleep(time.Minute)
			}
		}
		s.await(time.Minute, "a leader lists the timelines", func() bool { return old != nil })
		stale := old.serving()
		s.mustPush(s.depose(old))
		s.await(2*time.Minute, "the deposed leader has made its last call", func() bool { return stale.job == nil })
		s.require(stale.replica.Shipper.Status().PassedOver.IsZero(), "OS36: %v takes its own backup for another", old)
		s.reconnect()
		s.awaitBackup()
	})
}

// A member that counted its uncommitted records as shipped would later miss them in the bucket.
func TestScriptedTimelineThatIsNeverCommittedLeavesNoHintOS39(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.useBucket()
		var old *simMember
		s.bucket.before = func(p *simProcess, call string) {
			if call == "List " {
				old, s.bucket.before = p.simMember, nil
				s.sleep(100 * time.Millisecond)
			}
		}
		s.await(time.Minute, "a leader lists the timelines", func() bool { return old != nil })
		stale := old.serving()
		s.isolate(old)
		for range 20 {
			s.spawn(func() { s.push(s.to(stale), s.newMessage(simOrders[1])) })
		}
		s.awaitLeader(old)
		s.awaitBackup()
		s.reconnect()
		s.runFor(10 * time.Second)
		s.transfer(old)
		s.awaitBackup()
	})
}

func TestScriptedLeaderShipsNoRecordBeforeItsCommitOS8(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, _ []*simMember) {
		s.runFor(2 * time.Second) // so that the next record is shipped at once
		b := leader.serving()
		s.await(time.Second, "no job runs", func() bool { return b.job == nil })
		s.isolate(leader)
		s.spawn(func() { s.push(s.to(b), s.newMessage(simOrders[1])) })
		s.runFor(20 * time.Millisecond)
		leader.process.maintainNow()
		s.mustPush(s.awaitLeader(leader))
	})
}

func TestScriptedFollowerKeepsTheLogUntilItIsShippedOS11(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.mustPush(leader) // so that every member has the last record of the bucket
		s.awaitBackup()
		shipped := leader.serving().stream.Last()
		s.bucket.downUntil = math.MaxInt64
		s.mustPush(leader)
		s.await(time.Minute, "the checkpoints of the followers replace the unshipped log", func() bool {
			return !slices.ContainsFunc(followers, func(m *simMember) bool {
				return queend.LSN(m.process.core.tenure.stream.droppable.Load()) <= shipped
			})
		})
		s.runFor(2 * compactTicks * tickInterval)
		next := s.depose(leader)
		s.mustPush(next)
		s.reconnect()
		s.bucket.downUntil = 0
		s.awaitBackup()
		s.require(len(s.bucket.ends) == 1, "OS11: the next leader has left a gap")
		s.await(time.Minute, "all members have dropped what is shipped", func() bool {
			return !slices.ContainsFunc(s.members, func(m *simMember) bool { return m.process.core.disk.log.Base().LSN <= shipped })
		})
	})
}

func TestScriptedLeaderThatCannotReachTheBucketMakesFollowersKeepTheLogOS11(t *testing.T) {
	bucketScript(t, func(s *sim, first *simMember, followers []*simMember) {
		s.bucket.downUntil = math.MaxInt64
		first.kill()
		s.runFor(20 * time.Millisecond) // its last reports arrive
		for _, m := range followers {   // as if it had begun the timeline after them
			m.process.core.tenure.replica.SetShipped(engine.NothingToShip)
		}
		s.awaitLeader()
		s.await(simRecovery, "no member would drop unshipped records", func() bool {
			return !slices.ContainsFunc(followers, func(m *simMember) bool {
				return m.process.core.tenure.replica.Shipped() == engine.NothingToShip
			})
		})
		s.bucket.downUntil = 0
	})
}

func TestScriptedLeaderFromASnapshotLeavesAGapAndMakesABaseOS11(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.bucket.downUntil = math.MaxInt64
		s.mustPush(leader)
		s.replaceMember(followers[0])
		s.transfer(s.members[len(s.members)-1])
		s.bucket.downUntil = 0
		status := s.awaitBackup().serving().replica.Shipper.Status()
		s.require(status.GapAt != 0 && len(s.bucket.bases) == 2, "OS11: after %d bases the status is %+v", len(s.bucket.bases), status)
	})
}

// The parts of the first leader's files are still listed when it leads again, but are about to expire.
func TestScriptedLeaderThatReturnsUploadsItsFilesAgainOS16(t *testing.T) {
	bucketScript(t, func(s *sim, first *simMember, followers []*simMember) {
		second := followers[0]
		second.stop() // so that it makes one segment file of these messages
		s.passDays(2)
		second.start()
		for _, m := range []*simMember{second, first, first, first} {
			if s.leader() != m {
				s.transfer(m)
			}
			s.putKey(60) // which changes no segment file
			s.now += simDay
			s.restoreWindow(s.awaitBaseOfToday().serving())
		}
	})
}

func TestScriptedClocksThatAreSetForwardMakeNothingExpireOS16(t *testing.T) {
	bucketScript(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.passDays(1)
		keys := s.bucket.Keys()
		setClocks(s.members, 30*simDay)
		s.runFor(3 * time.Second)
		s.require(s.wallOf(s.awaitLeader().serving()) > 29*simDay, "the cluster has not followed the clocks")
		s.now += time.Hour // until the next deletions
		s.runFor(3 * time.Second)
		for _, key := range keys {
			s.require(s.bucket.Object(key) != nil, "OS16: %s has been deleted", key)
		}
	})
}

func TestScriptedKillAfterEachCallOfABaseAndOfItsDeletionsOS16(t *testing.T) {
	skipIfShort(t)
	bucketScript(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.passDays(simBackupDays + 1) // from now on each day deletes a base
		kills := map[string]int{}     // after how many calls of each kind
		for {
			s.mustPush(s.awaitLeader()) // so that the window has a moment before the first call
			s.awaitBackup()
			s.beginDay()
			leader, calls := s.leader(), map[string]int{}
			b := leader.serving()
			s.bucket.after = func(p *simProcess, call string) {
				if p.simMember != leader {
					return
				}
				if calls[call]++; calls[call] > kills[call] {
					kills[call]++
					p.after(0, leader.kill)
				}
			}
			bases := len(s.bucket.bases)
			s.await(time.Minute, "the leader is killed, or has finished", func() bool {
				return leader.process == nil || len(s.bucket.bases) > bases && b.job == nil
			})
			if s.bucket.after = nil; leader.process != nil {
				break
			}
			s.restoreWindow(b)
			leader.start()
			s.awaitBaseOfToday()
		}
		for _, call := range []string{"Write log", "Write file", "Write base", "Delete base", "Delete file", "Delete log"} {
			s.require(kills[call] > 0, "no kill has followed %s", call)
		}
		s.passDays(simBackupDays + 2)
		s.auditLeaks()
	})
}

// discardAll ends the cluster, and forgets the records that the checks know.
func (s *sim) discardAll() {
	for _, m := range s.members {
		s.discard(m)
	}
	s.causes, s.digests = newSimCauses(), simDigests{}
	s.bucket = newSimBucket(s.bucket.Store)
}

// refound starts the only member of a new cluster, and lets two others join.
func (s *sim) refound(m *simMember, id Identity) {
	m.id, m.discarded, m.rate, s.members = id.Member, false, 1, []*simMember{m}
	m.start()
	for len(s.members) < minVoters {
		s.addMember()
	}
	s.awaitAgreement()
}

// requireNewTimeline lets more days pass than the window has, and checks that all objects so far stay as they are.
func (s *sim) requireNewTimeline(old queend.ID, begin func()) {
	before := s.bucket.Clone()
	begin()
	s.require(s.awaitBackup().serving().replica.Shipper.Status().Timeline != old, "OS7: the new cluster continues the timeline")
	s.passDays(simBackupDays + 2)
	objects := func(keys []string, read func(string) []byte) map[string]string {
		all := map[string]string{}
		for _, key := range keys {
			if strings.HasPrefix(key, old.String()) {
				all[key] = string(read(key))
			}
		}
		return all
	}
	was := objects(before.Keys(), before.Object)
	s.require(len(was) > 0 && maps.Equal(was, objects(s.bucket.Keys(), s.bucket.Object)), "OS7: the old timeline has changed")
}

func TestScriptedConversionBeginsANewTimelineOS7(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, _ []*simMember) {
		m := s.newMember(s.newAddress())
		m.dir, s.bucket.Store = s.restore(simMoment{lsn: leader.serving().digested})
		node := s.openNode(engine.Config{Dir: m.dir, Objects: simObjectConfig(s.bucket.Store)})
		s.checkNoError(node.Maintain(), "shipping from a single node")
		status := node.Shipper.Status()
		s.require(node.Close(context.Background()) == nil && status.Reaches != 0, "the single node has no backup: %+v", status)
		s.discardAll()
		s.requireNewTimeline(status.Timeline, func() {
			id, _, err := Init(m.config(&simProcess{simMember: m}).Broker, m.address)
			s.require(err == nil, "converting: %v", err)
			s.refound(m, id)
		})
	})
}

func TestScriptedForcedRecoveryBeginsANewTimelineOS7(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		old, m := leader.serving().replica.Shipper.Status().Timeline, followers[0]
		s.discardAll()
		s.requireNewTimeline(old, func() {
			id, err := Recover(m.config(&simProcess{simMember: m}).Broker, func(survivor Survivor) error {
				s.causes.commit = survivor.LastIndex + 1
				return nil
			})
			s.require(err == nil, "recovering: %v", err)
			s.refound(m, id)
		})
	})
}
