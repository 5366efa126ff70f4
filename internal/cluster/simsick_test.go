package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// requireProblem checks that a member names the problem of another, and counts no spare.
func (s *sim) requireProblem(asked, sick *simMember, want string) {
	status := asked.process.core.status()
	got := status.Members[slices.IndexFunc(status.Members, func(m MemberStatus) bool { return m.ID == sick.id })].Problem
	s.require(got == want && status.Spare == 0, "CL28: %v says of %v %q, and that %d may fail", asked, sick, got, status.Spare)
}

func TestScriptedFullFollowerIsSparedWhileTheOthersAreAMajorityCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		full := followers[0]
		full.diskFull = true
		s.runFor(2 * time.Second)
		had := full.process.core.lastIndex
		s.mustPush(leader)
		s.runFor(time.Second)
		s.require(full.process.core.lastIndex == had, "CL28: the full member takes entries")
		s.requireProblem(leader, full, whyFull)
		s.require(!full.process.core.status().Ready, "the full member is ready")

		followers[1].kill()
		s.runFor(2 * SilenceLimit)
		s.require(s.pushTo(leader) == simRefused && s.reached["answers storage_full"] == 1, "a push was not refused for the full disk")
		s.mustPop(leader, 1) // which commits only if the full member takes entries again
	})
}

// measureDisks makes enough writes for each member to know how quick its disk is.
func (s *sim) measureDisks(leader *simMember) {
	for range len(writeTimes{}) {
		s.mustPush(leader)
		s.runFor(10 * time.Millisecond)
	}
}

func TestScriptedUnfitLeaderHandsOverCL29(t *testing.T) {
	for name, afflict := range map[string]func(*simMember){
		"full":      func(m *simMember) { m.diskFull = true },
		"hung":      func(m *simMember) { m.hungUntil = m.sim.now + time.Hour },
		"slow":      func(m *simMember) { m.writeDelay = 200 * time.Millisecond },
		"very slow": func(m *simMember) { m.writeDelay = 1200 * time.Millisecond },
		"hung after one stall of the others": func(m *simMember) {
			for _, other := range m.sim.others(m) {
				other.process.core.disk.times.add(30 * time.Second)
			}
			m.hungUntil = m.sim.now + time.Hour
		},
		"slower than slow ones": func(m *simMember) {
			for _, other := range m.sim.others(m) {
				other.writeDelay = 40 * time.Millisecond
			}
			m.writeDelay = 800 * time.Millisecond
		},
	} {
		t.Run(name, func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, _ []*simMember) {
				s.measureDisks(leader)
				afflict(leader)
				for began := s.now; s.leader() == leader; s.runFor(10 * time.Millisecond) {
					s.require(s.now-began < stallLimit/2, "CL29: the member still leads")
					if leader.serving() != nil {
						s.pushTo(leader)
					}
				}
				s.mustPush(s.awaitLeader(leader))
			})
		})
	}
}

func TestScriptedLeadStaysIfAllHaveTheSameTroubleCL29(t *testing.T) {
	for name, afflict := range map[string]func(*simMember){
		"slow":      func(m *simMember) { m.writeDelay = 200 * time.Millisecond },
		"very slow": func(m *simMember) { m.writeDelay = hungLimit + 500*time.Millisecond },
	} {
		t.Run(name, func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, _ []*simMember) {
				for _, m := range s.members {
					afflict(m)
				}
				first := leader.serving()
				for range 2 * len(writeTimes{}) {
					s.pushTo(leader)
					s.require(leader.serving() == first, "CL29: the leader has handed over")
				}
				restarted := s.others(leader)[0] // it knows little of its disk
				restarted.stop()
				restarted.start()
				s.runFor(2 * time.Second)
				s.pushTo(leader)
				s.runFor(stallLimit)
				s.require(leader.serving() == first, "CL29: the leader has handed over to a member that has restarted")
			})
		})
	}
}

func TestScriptedLeadStaysIfAnotherSlowDiskFinishesFirstCL29(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.measureDisks(leader)
		first := leader.serving()
		leader.writeDelay = hungLimit + time.Second
		for _, m := range followers {
			m.writeDelay = hungLimit - 100*time.Millisecond
		}
		s.pushTo(leader)
		s.runFor(stallLimit)
		s.require(leader.serving() == first, "CL29: the leader has handed over")
	})
}

func TestScriptedHungFollowerIsNoSpareAndCostsReadsNothingCL28(t *testing.T) {
	script(t, func(s *sim, old *simMember, followers []*simMember) {
		hung, leader := followers[0], followers[1]
		s.transfer(leader)
		s.awaitAgreement()
		hung.hungUntil = s.now + time.Hour
		s.mustPush(leader)
		leader.process.core.unreachable(hung.id) // Raft probes it from now on
		sent := 0
		s.network.intercept = func(_, to *simMember, m *raftpb.Message) bool {
			if to == hung && len(m.Entries) > 0 {
				sent++
			}
			return false
		}
		for range 20 {
			s.do(func() { s.read(s.to(leader.serving()), simOrders[0]) })
		}
		s.require(sent <= 2, "CL30: 20 reads have sent the pending entries %d times", sent)
		s.runFor(hungLimit + time.Second)
		for _, asked := range []*simMember{old, leader, hung} {
			s.requireProblem(asked, hung, whyHung)
		}
		s.require(!hung.process.core.status().Ready, "the hung member is ready")
	})
}

func TestScriptedFollowerThatGetsNoEntriesIsNoSpareCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.runFor(time.Second) // for the first reports of the members that have just joined
		s.network.intercept = func(_, to *simMember, m *raftpb.Message) bool {
			return to == followers[0] && m.GetType() == raftpb.MsgApp
		}
		s.mustPush(leader)
		s.require(leader.process.core.status().Spare == 1, "a moment's lag has cost the spare")
		s.runFor(keepUpLimit + time.Second)
		s.requireProblem(leader, followers[0], whyBehind)
		s.network.intercept = nil
	})
}

func TestScriptedRestartedMemberBlamesNoOtherCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.runFor(2 * keepUpLimit)
		restarted, unsure := followers[0], false
		restarted.stop()
		restarted.start()
		for began := s.now; s.now < began+time.Second; s.runFor(time.Millisecond) {
			s.mustPush(leader)
			for _, m := range restarted.process.core.status().Members {
				s.require(m.Problem != whyBehind, "CL28: %v says of %d that %s", restarted, m.ID, m.Problem)
				unsure = unsure || m.Problem == whyUnmeasured
			}
		}
		s.require(unsure, "the restarted member has known every pace from the start")
		s.require(restarted.process.core.status().Spare == 1, "the restarted member knows of no spare")
	})
}

func TestAMemberThatNeverReachesItsFirstMarkDoesNotStayNew(t *testing.T) {
	const began = 1 << 40
	var p pace
	for passed, want := time.Duration(0), true; want; passed += time.Second {
		now := began + passed.Microseconds()
		p.note(1, 9, now)
		if want = passed <= keepUpLimit; p.isNew(now) != want {
			t.Fatalf("after %v, isNew is %t", passed, !want)
		}
	}
}

func TestScriptedFollowerCatchesUpFromTheDiskOfALeaderThatHasRestartedCL30(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		followers[0].stop()
		s.mustPush(leader)
		for _, m := range []*simMember{leader, followers[1]} {
			m.stop()
			m.start()
		}
		next := s.awaitLeader().process.core
		followers[0].start()
		s.await(simRecovery, "a job has read the entries", func() bool { return len(next.readAhead.windows) > 0 })
		s.awaitAgreement()
		s.runFor(2 * windowLife)
		s.require(len(next.readAhead.windows) == 0, "the entries stay in memory")
	})
}

func TestScriptedMembersWithSlowDisksElectALeaderCL3(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		for range 8 {
			for _, m := range s.others(leader) {
				m.writeDelay = 1100 * time.Millisecond // two in a row outlast every election timeout
			}
			leader.kill()
			s.awaitLeader()
			s.heal()
			leader = s.awaitAgreement()
		}
	})
}

func TestScriptedFullFollowerGetsEntriesWhileTheOtherStoresNoneCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		followers[0].diskFull = true
		s.runFor(2 * time.Second)
		s.network.intercept = func(_, to *simMember, m *raftpb.Message) bool {
			return to == followers[1] && m.GetType() == raftpb.MsgApp
		}
		first := leader.serving()
		s.mustPop(leader, simMaxLease)
		s.runFor(2 * stallLimit)
		s.require(leader.serving() == first, "CL28: the leader has given up")
		s.require(s.pushTo(leader) == simRefused, "CL28: a push that needs the full disk was not refused")
		s.network.intercept = nil
	})
}

func TestScriptedFullFollowerGetsNoSnapshotCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		full, c := followers[0], leader.process.core
		full.diskFull = true
		s.runFor(2 * time.Second)
		has, sent := full.process.core.lastIndex, c.counters.SnapshotsSent
		full.kill()
		for began := s.now; c.disk.log.Base().Index <= has; s.runFor(200 * time.Millisecond) {
			s.require(s.now-began < 5*time.Minute, "the log is never dropped")
			s.outrun(full)
			s.mustPush(leader)
		}
		s.isolate(full)
		full.start()
		s.runFor(time.Second)
		s.reconnect()
		s.runFor(5 * time.Second)
		s.require(c.counters.SnapshotsSent == sent, "CL28: the full member was sent a snapshot")
	})
}

func TestScriptedLeadStaysIfAllDisksFillWithinASecondCL29(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		first := leader.serving()
		set := func(full bool, members ...*simMember) {
			for _, m := range members {
				m.diskFull = full
			}
			s.await(2*time.Second, "the disks are measured", func() bool {
				return !slices.ContainsFunc(members, func(m *simMember) bool { return m.process.core.room.full != full })
			})
			s.runFor(3 * tickInterval)
		}
		set(true, leader)
		set(true, followers...)
		s.runFor(stallLimit)
		set(false, followers...)
		set(false, leader)
		s.require(leader.serving() == first, "CL29: the leader has handed over")
	})
}

func TestScriptedLeaderWhoseFlushesFailHandsOverAndStaysUnfitCL29(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		c, first := leader.process.core, leader.serving()
		segments := (&datadir.Dir{Path: c.disk.replica}).Segments()
		block := func() {
			s.checkNoError(errors.Join(os.Remove(segments), os.WriteFile(segments, nil, 0o600)), "blocking the segment files")
		}
		unblock := func() { s.checkNoError(os.Remove(segments), "unblocking the segment files") }
		block()
		leader.flushesFail = true
		for began := s.now; c.fitness.failure.Kind == ""; s.runFor(10 * time.Millisecond) {
			s.require(s.now-began < time.Minute, "no flush has failed")
			s.mustPush(leader)
		}
		s.await(stallLimit/2, "the leader has handed over", first.retired)
		unblock() // for the reload
		s.await(time.Second, "the next broker is loaded", func() bool { return c.tenure != nil && !c.tenure.retired() })
		block()
		well := func() bool { return c.fitness.trouble() == "" }
		s.require(!s.runUntil(stallLimit, well), "CL29: the reload has made the member look well")
		unblock()
		s.checkNoError(os.Mkdir(segments, 0o700), "restoring the directory")
		s.await(2*time.Second, "the member is well", well)
		leader.flushesFail = false
		s.require(slices.Contains(followers, s.leader()), "CL29: the lead has come back")
	})
}

func TestScriptedFullFollowerHearsOfADeletionThatFreesItsDiskCL28(t *testing.T) {
	skipIfShort(t)
	for name, reserveLeft := range map[string]uint64{"by entries": 3 << 30, "by a snapshot": 0} {
		t.Run(name, func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, followers []*simMember) {
				full, offered := followers[0], false
				holds := func() int64 { return full.process.core.room.holding.Segments }
				noise := make([]byte, 2*leastGainBytes)
				for i := range noise {
					noise[i] = byte(s.random.Uint32())
				}
				s.require(s.pushSide(`"`+hex.EncodeToString(noise)+`"`) == simDone, "the large push has failed")
				s.runFor(3 * time.Second)
				full.diskFull, full.reserveLeft = true, reserveLeft
				s.await(3*time.Second, "the member has flushed the message", func() bool { return holds() > leastGainBytes })
				s.runFor(time.Second)
				had := full.process.core.lastIndex
				s.mustPush(leader)
				s.runFor(3 * time.Second)
				s.require(full.process.core.lastIndex == had, "CL28: the full member takes entries that free nothing")

				s.do(func() {
					s.mustRequest("delete", func(ctx context.Context, b *simBroker) error {
						_, err := b.replica.Admin.DeleteQueue(ctx, state.DefaultTenant, "side")
						return err
					})
				})
				for began := s.now; holds() > leastGainBytes && !offered; s.runFor(200 * time.Millisecond) {
					s.require(s.now-began < 2*time.Minute, "CL28: the full member never hears of the deletion")
					s.mustPush(leader)
					offered = full.process.core.receiver.shortage != nil // this disk would not be freed by a release
				}
				s.require(offered == (reserveLeft == 0), "CL28: the member was offered a snapshot: %t", offered)
			})
		})
	}
}

// pushSide pushes a payload to a queue that the ledger does not know.
func (s *sim) pushSide(payload string) (outcome simOutcome) {
	s.do(func() { outcome = s.request("push", simPushSide(payload)) })
	return outcome
}

func simPushSide(payload string) simRequest {
	return func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "side", Payload: []byte(payload)}})
		return err
	}
}

func TestScriptedLargeEntryIsEncodedByAJobCL30(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		c, large := leader.process.core, simUnknown
		push := s.spawn(func() { large = s.request("push", simPushSide(`"`+strings.Repeat("x", smallBatchBytes)+`"`)) })
		s.await(time.Second, "a job encodes the entry", func() bool { return c.running[jobEncode] })
		s.mustPush(leader) // its entry must not overtake the large one
		s.await(time.Second, "the push has ended", func() bool { return push.wake == nil })
		s.require(large == simDone, "the large push has failed")
	})
}

func TestScriptedLeaderWithEveryOtherWriteSlowHandsOverCL29(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		s.measureDisks(leader)
		for i := range len(writeTimes{}) {
			if leader.writeDelay = time.Duration(i%2) * time.Second; leader.serving() != nil {
				s.pushTo(leader)
			}
		}
		s.awaitLeader(leader)
	})
}

func TestScriptedFullFollowerIsSparedWhileTheOtherOnlyAppliesLateCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		followers[0].diskFull = true
		s.runFor(2 * time.Second)
		busy := &followers[1].process.core.running[jobBroker]
		*busy = true // as if it loaded a large state
		for began := s.now; s.now-began < 3*keepUpLimit; s.runFor(500 * time.Millisecond) {
			s.mustPush(leader)
		}
		*busy = false
	})
}

func TestScriptedFollowerThatStoresNothingAllowsNoRemovalCL21(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.network.intercept = func(_, to *simMember, m *raftpb.Message) bool {
			return to == followers[0] && m.GetType() == raftpb.MsgApp
		}
		s.mustPush(leader)
		s.runFor(keepUpLimit + time.Second)
		c := leader.process.core
		_, err := c.changes.pursue(c.term, remove(followers[1].id))
		s.require(err != nil && strings.Contains(err.Error(), "keep up"), "CL21: the removal has met with: %v", err)
		s.network.intercept = nil
	})
}

func TestScriptedLearnerThatNeedsAnotherSnapshotIsNotPromotedCL21(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		followers[0].kill() // which holds the promotion back
		s.runFor(5 * time.Second)
		s.addMember()
		c, learner := leader.process.core, s.members[len(s.members)-1]
		s.await(simRecovery, "the learner has caught up", func() bool { return c.changes.learnerCaughtUp(learner.id) })
		s.network.intercept = func(_, to *simMember, m *raftpb.Message) bool {
			return to == learner && m.GetType() == raftpb.MsgApp
		}
		s.mustPush(leader)
		last := c.applied
		s.checkNoError(c.disk.log.Compact(last, c.members.encode()), "dropping the log")
		_, err := c.changes.pursue(c.term, promote([]uint64{learner.id}, false))
		isBehind := err != nil && strings.Contains(err.Error(), "has not caught up")
		s.require(isBehind, "CL21: the promotion has met with: %v", err)
		s.network.intercept = nil
		followers[0].start()
	})
}

func TestScriptedFollowerWithASteadyLagWithinTheLimitIsASpareCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.runFor(time.Second)
		followers[0].writeDelay = keepUpLimit / 3 // an entry waits for two writes
		for began := s.now; s.now-began < 4*keepUpLimit; s.runFor(50 * time.Millisecond) {
			s.mustPush(leader)
			s.require(leader.process.core.status().Spare == 1, "CL28: the member does not count as a spare")
		}
	})
}

func TestScriptedMemberThatReleasesItsFilesIsNoLongerFullCL32(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		m := followers[0]
		s.dropLogOf(m, leader)
		m.diskFull = true
		s.isolate(m)
		m.start()
		s.runFor(2 * time.Second)
		c := m.process.core
		c.running[jobCleanup] = true // so that the broker outlives the decision by a tick
		c.do(func() { c.receiver.release(&demand{}) })
		s.runFor(2 * tickInterval)
		c.running[jobCleanup] = false
		s.runFor(2 * tickInterval)
		s.require(c.tenure == nil && !c.room.full, "CL32: the member still counts as full, so it gets no snapshot")
	})
}

func TestScriptedFailureOfAnEarlierBrokerEndsWithNothingToFlushCL29(t *testing.T) {
	script(t, func(s *sim, _ *simMember, followers []*simMember) {
		c := followers[0].process.core
		c.do(func() {
			c.fitness.failure = engine.TaskFailure{Kind: "flush", Error: "an input/output error"}
			c.tenure.stream.retire()
		})
		s.await(2*time.Second, "the member is well", func() bool { return c.fitness.trouble() == "" })
	})
}

func TestScriptedFullLeaderRefusesNoPushWhileItHandsOverCL29(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		s.runFor(time.Second)
		leader.diskFull, leader.reserveLeft = true, 3<<30
		for began := s.now; leader.serving() != nil; s.runFor(10 * time.Millisecond) {
			s.require(s.now-began < stallLimit/2, "CL29: the member still leads")
			s.mustPush(leader)
		}
	})
}

func TestScriptedSlowJoinMakesNoHealthyMemberLookSickCL28(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.network.frameDelay = keepUpLimit / 4 // so that the whole transfer takes longer than that limit
		s.addMember()
		joiner := s.members[len(s.members)-1]
		s.runFor(2 * time.Second)
		reason := joiner.process.core.status().NotReady
		s.check(reason == whyNoData, "the new member is not ready because %s", reason)
		for _, m := range followers[0].process.core.status().Members {
			s.check(m.Reachable, "a follower cannot reach %s", m.Address)
		}
		s.spawn(func() { // the reports of an idle cluster never lag
			for !s.membersAgree() {
				s.push(s.to(leader.serving()), s.newMessage(simOrders[0]))
				s.sleep(30 * time.Millisecond)
			}
		})
		s.await(5*time.Minute, "the new member is a voter", func() bool {
			for _, asked := range s.members {
				for _, m := range asked.process.core.status().Members {
					s.require(m.Problem == "", "%v says of %s: %s", asked, m.Address, m.Problem)
				}
			}
			return s.membersAgree()
		})
		s.network.frameDelay = 0
	})
}

func TestScriptedJoiningMemberNamesTheLossOfItsLeader(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.network.frameDelay = time.Second
		s.addMember()
		joiner := s.members[len(s.members)-1]
		s.runFor(2 * time.Second)
		s.isolate(leader)
		s.isolate(followers[0])
		s.runFor(2 * readyTime)
		reason := joiner.process.core.status().NotReady
		s.check(strings.Contains(reason, "majority"), "the new member is not ready because %s", reason)
		s.network.frameDelay = 0
	})
}

func TestScriptedFullDiskKeepsNoLogForAMemberWithoutDataCL10(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.network.frameDelay = 3 * stallLimit
		s.addMember()
		s.runFor(time.Second)
		c := followers[0].process.core
		base := c.disk.log.Base().Index
		for began := s.now; c.disk.log.IndexThrough(queend.LSN(c.tenure.stream.droppable.Load())) <= base; s.runFor(200 * time.Millisecond) {
			s.require(s.now-began < 5*time.Minute, "no checkpoint covers the log")
			s.mustPush(leader)
		}
		s.runFor(stallLimit + time.Second)
		s.require(c.disk.log.Base().Index == base, "a disk with room has dropped log that the new member needs")
		followers[0].diskFull = true
		s.await(5*time.Second, "the full disk has dropped its log", func() bool { return c.disk.log.Base().Index > base })
		s.network.frameDelay = 0
	})
}
