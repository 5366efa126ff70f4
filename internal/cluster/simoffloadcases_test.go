package cluster

import (
	"context"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/broker"
	"queend/internal/state"
	"queend/test/faultystore"
)

// offloadScript is bucketScript with an archive that is offloaded. In the end nothing may have leaked.
func offloadScript(t *testing.T, run func(s *sim, leader *simMember, followers []*simMember)) {
	bucketScript(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.createArchive()
		s.fillArchive()
		s.passDays(1)
		s.awaitOffloaded()
		leader := s.awaitAgreement()
		run(s, leader, s.others(leader))
		s.heal()
		s.auditMembers()
		s.restoreWindow(s.awaitBackup().serving())
		s.auditObjectLeaks()
	})
}

// simOffloadStep names a call to the bucket, or returns "" unless offloading makes it. The records of each step lie between
// two calls.
func simOffloadStep(call string) string {
	if job := simCaller("passAll", "rewriteIfDue", "cleanUpIfDue"); job != "" {
		return job + ": " + call
	}
	return ""
}

// A leader that is cut off goes on for a while, with records that are never committed.
func TestScriptedOffloadingIsInterruptedAfterEachStepOS20OS28OS29(t *testing.T) {
	skipIfShort(t)
	for name, interrupt := range map[string]func(*sim, *simMember){
		"kill": func(_ *sim, m *simMember) { m.kill() }, "partition": func(s *sim, m *simMember) { s.isolate(m) },
	} {
		t.Run(name, func(t *testing.T) {
			offloadScript(t, func(s *sim, _ *simMember, _ []*simMember) {
				steps := []string{
					"passAll: Write log", "passAll: Write cold", "passAll: GetRange cold",
					"rewriteIfDue: GetRange cold", "rewriteIfDue: Write log", "rewriteIfDue: Write cold", "rewriteIfDue: GetRange cold",
					"cleanUpIfDue: List log", "cleanUpIfDue: List users", "cleanUpIfDue: Delete cold",
				}
				for i, step := range steps {
					// Each day uploads the messages of the day before, and rewrites the object from which some are purged.
					s.mustPurge(simArchive[0])
					s.fillArchive()
					s.beginDay()
					s.now += time.Minute
					leader, calls, interrupted := s.leader(), 0, false
					s.bucket.after = func(p *simProcess, call string) {
						if simOffloadStep(call) != step {
							return
						}
						if calls++; calls > 1 || slices.Index(steps, step) == i { // a step that is listed twice is made twice
							s.bucket.after, interrupted = nil, true
							p.after(0, func() { interrupt(s, leader) })
						}
					}
					s.await(time.Minute, "the leader has come to "+step, func() bool { return interrupted })
					s.awaitLeader(leader)
					s.heal()
					s.awaitOffloaded()
					s.awaitRewritten()
					s.awaitBaseOfToday()
					s.auditMembers()
				}
			})
		})
	}
}

func TestScriptedOffloadingByADeposedLeaderArrivesLateOS20(t *testing.T) {
	for name, pause := range map[string]time.Duration{"after an election": 10 * time.Second, "after the retirement": 2 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			offloadScript(t, func(s *sim, old *simMember, _ []*simMember) {
				s.fillArchive()
				s.bucket.before = func(_ *simProcess, call string) {
					if call == "Write cold" {
						s.bucket.before = nil
						old.pause(pause)
					}
				}
				s.beginDay()
				s.await(time.Minute, "the leader uploads", func() bool { return s.bucket.before == nil })
				stale := old.serving()
				s.awaitLeader(old)
				s.awaitOffloaded()
				s.awaitBackup()
				before := len(s.coldKeys())
				s.now = max(s.now, old.process.pausedUntil-2*time.Second)
				s.await(time.Minute, "the deposed leader has made its last call", func() bool { return stale.job == nil })
				s.require(len(s.coldKeys()) == before+1, "the late upload has not arrived")
			})
		})
	}
}

func (s *sim) coldKeys() []string {
	return slices.DeleteFunc(s.bucket.Keys(), func(key string) bool { return simFolder(key) != "cold" })
}

func TestScriptedOffloadingRetiresNothingWhileTheLogIsNotShippedOS29(t *testing.T) {
	offloadScript(t, func(s *sim, leader *simMember, _ []*simMember) {
		s.awaitBackup()
		s.bucket.refused = "Write log"
		for _, p := range simArchive {
			s.mustPurge(p)
		}
		s.now += 2 * time.Hour
		s.runFor(5 * time.Second)
		s.require(len(s.bucket.objects) == 1 && leader.serving().replica.Offloader.Status().Runs == 0, "the object is still in use")
		s.bucket.refused = ""
	})
}

// The followers have flushed at other moments, so their runs begin in the bucket and end on the disk.
func TestScriptedOffloadingLeavesTheRestOfARunOnTheDiskOS21(t *testing.T) {
	offloadScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.fillArchive()
		s.runFor(10 * time.Second)
		s.isolate(followers[0])
		s.now += simDay
		s.fillArchive()
		s.await(time.Minute, "the older messages are offloaded", func() bool { return len(s.bucket.objects) == 2 })
		s.reconnect()
		s.fillArchive()
		s.runFor(20 * time.Second)
		s.replaceMember(leader)
	})
}

func TestScriptedOffloadingTakesNoFailedReadForDamageOS25(t *testing.T) {
	offloadScript(t, func(s *sim, leader *simMember, _ []*simMember) {
		for _, fault := range []faultystore.Fault{faultystore.CutBody, faultystore.FailBefore} {
			s.bucket.chunkFault = fault
			s.do(s.replayArchive)
			s.do(func() {
				for _, m := range s.members {
					s.check(!s.readOn(m, simArchive[0]), "%v has not read the bucket", m)
				}
			})
		}
		s.require(s.reached["offload: pops that the bucket has failed"] > 0 && s.reached["offload: complete replays"] == 0, "a replay has not needed the bucket")
		s.require(s.leader() == leader && len(leader.serving().replica.Offloader.Status().Lost) == 0, "OS25: a failed read has counted as damage")
		s.bucket.chunkFault = faultystore.None
		s.do(s.replayArchive)
		s.require(s.reached["offload: complete replays"] == 1, "OS26: the replay has not recovered")
	})
}

// The cluster and the single node each purge all that the other still has, one after the other.
func TestScriptedOffloadingOfAConvertedNodeThatGoesOnRunningOS31(t *testing.T) {
	for _, name := range []string{"the cluster purges", "the node purges"} {
		t.Run(name, func(t *testing.T) {
			simulateBare(t, simScriptSeed, func(s *sim) {
				s.bucket, s.maxDrift = newSimBucket(faultystore.New()), 0
				node := s.newCopies()[0]
				node.stop()
				m := s.newMember(s.newAddress())
				s.checkNoError(os.CopyFS(m.dir, os.DirFS(node.dir)), "copying a directory")
				id, _, err := Init(m.config(&simProcess{simMember: m}).Broker, m.address)
				s.require(err == nil, "converting: %v", err)
				s.refound(m, id)
				node.start()
				shared := s.coldKeys()
				passDays := func(n int) {
					for range n {
						s.passDays(1)
						node.write()
						node.work()
					}
				}
				passDays(1)
				s.runFor(time.Second)

				// Each has seen the other by now, so the one that keeps its messages may be cut off for any time.
				var purger *broker.Broker
				if strings.Contains(name, "cluster") {
					node.cut(true)
					s.deleteArchive()
					passDays(simBackupDays + 5)
					purger = s.leader().serving().replica.Broker
					node.cut(false)
				} else {
					s.bucket.downUntil = math.MaxInt64
					_, err := node.Admin.DeleteQueue(context.Background(), state.DefaultTenant, simArchive[0].queue)
					s.checkNoError(err, "deleting a queue")
					for range simBackupDays + 5 {
						s.beginDay()
						node.write()
						node.work()
					}
					purger = node.Broker
					s.bucket.downUntil = 0
				}
				kept := purger.Offloader.Status().Kept
				passDays(2)
				s.require(len(shared) > 0 && !slices.ContainsFunc(shared, func(key string) bool { return s.bucket.Object(key) == nil }),
					"OS31: an object that both had is deleted")
				s.require(kept.Bytes > 0, "no deletion has become due")
				s.auditMembers()
				s.auditNode("OS31: the single node", node.Broker)
				node.stop()
			})
		})
	}
}
