package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/shortcut"
)

// script runs a scripted case on a cluster that has one order, and no faults or clients of its own.
func script(t *testing.T, run func(s *sim, leader *simMember, followers []*simMember)) {
	simulate(t, simScriptSeed, func(s *sim) {
		s.mustPush(s.leader())
		leader := s.awaitAgreement()
		run(s, leader, s.others(leader))
		s.heal()
		s.awaitAgreement()
		s.do(s.auditMessages)
	})
}

// pushTo pushes a new order.
func (s *sim) pushTo(m *simMember) (outcome simOutcome) {
	b := m.serving()
	s.require(b != nil, "%v does not serve", m)
	s.do(func() { outcome = s.push(s.to(b), s.newMessage(simOrders[0])) })
	return outcome
}

func (s *sim) mustPush(m *simMember) { s.require(s.pushTo(m) == simDone, "a push to %v has failed", m) }

// popFrom returns a lease on the orders, or nil.
func (s *sim) popFrom(m *simMember, seconds int64) (l *simLease) {
	b := m.serving()
	s.require(b != nil, "%v does not serve", m)
	s.do(func() { l = s.pop(s.to(b), simGroups[0], seconds) })
	return l
}

func (s *sim) mustPop(m *simMember, seconds int64) *simLease {
	l := s.popFrom(m, seconds)
	s.require(l != nil, "a pop on %v has found nothing", m)
	return l
}

// depose cuts off a leader, and returns the next one once that serves.
func (s *sim) depose(leader *simMember) *simMember {
	s.reconnect()
	s.isolate(leader)
	return s.awaitLeader(leader)
}

// replaceLeader lets the followers catch up and deposes the leader. With restart, all members then start again.
func (s *sim) replaceLeader(leader *simMember, restart bool) {
	s.runFor(10 * time.Second)
	s.depose(leader)
	if s.reconnect(); restart {
		for _, m := range s.members {
			m.stop()
		}
		s.heal()
	}
}

// transfer makes a member the leader.
func (s *sim) transfer(to *simMember) {
	c := s.awaitAgreement().process.core
	c.do(func() { c.handover.begin(to.id) })
	s.awaitLeader(s.others(to)...)
}

// clock returns the time of a broker, which is in the ids that it makes.
func (b *simBroker) clock() time.Duration {
	id := b.replica.NewID()
	return time.Duration(int64(binary.BigEndian.Uint64(id[:])>>16)*state.Millisecond-simEpoch) * time.Microsecond
}

func TestScriptedRecordsOfAnEarlierTermAreNotProposedCL5(t *testing.T) {
	script(t, func(s *sim, old *simMember, _ []*simMember) {
		s.isolate(old)
		for range batchesInFlight + 1 { // the last one stays in the queue
			s.spawn(func() { s.push(s.request, s.newMessage(simOrders[1])) })
			s.runFor(10 * time.Millisecond)
		}
		next := s.depose(old)
		s.mustPush(next)
		s.reconnect()
		s.runFor(time.Second)
		c := next.process.core
		c.do(func() { c.raft.TransferLeader(old.id) })
		s.await(simRecovery, "the old leader is elected again", func() bool { return s.leader() == old })
		s.runFor(time.Second)
		s.do(s.auditMessages)
		s.require(s.ledger.ends[simOrders[1]] == 0, "CL5: a record of the earlier term was committed")
	})
}

func TestScriptedClockStepsOnlyAfterTheMovedLeasesCommitCL15(t *testing.T) {
	script(t, func(s *sim, first *simMember, followers []*simMember) {
		l := s.mustPop(first, simMaxLease)
		s.passUnnoticed(first, 300*time.Second)
		s.network.intercept = func(from, _ *simMember, m *raftpb.Message) bool {
			t := from.process.core.tenure
			return from != first && t != nil && t.term != 0 && len(m.Entries) > 0
		}
		s.await(simRecovery, "a follower takes over", func() bool {
			return slices.Contains(followers, s.leader()) && s.leader().process.core.tenure.term != 0
		})
		second := s.leader()
		s.runFor(500 * time.Millisecond)
		s.require(second.serving() == nil, "CL15: %v serves before the moved leases are committed", second)
		s.require(second.process.currentBroker().clock() < time.Minute, "CL15: the clock has stepped before the moved leases are committed")

		s.await(simRecovery, "the first leader steps down", func() bool { return first.serving() == nil })
		s.network.intercept = nil
		s.forgetSteadyTime() // which it has kept
		third := s.depose(second)
		s.require(third.serving().clock() > 300*time.Second, "the clock has not stepped")
		s.require(s.now < l.until, "the elections took longer than the lease")
		s.require(s.popFrom(third, 1) == nil, "CL15: the lease has ended early")
	})
}

func TestScriptedLeaseIsNotMovedTwiceForOneStepOfTheClock(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		s.mustPop(first, 3)
		s.passUnnoticed(first, 300*time.Second)
		second := s.depose(first)
		s.runFor(200 * time.Millisecond) // without any request
		third := s.depose(second)
		s.runFor(3*time.Second + 2*simMargin)
		s.mustPop(third, 1)
	})
}

func TestScriptedLeaseThatWasCalledOverIsNotRevivedCL16(t *testing.T) {
	script(t, func(s *sim, first *simMember, followers []*simMember) {
		l := s.mustPop(first, 1)
		s.runFor(l.until - s.now + 10*time.Millisecond)
		s.do(func() { s.extend(s.request, l, 1) })
		s.require(l.over, "the lease was extended after its end")
		s.transfer(followers[0]) // within the margin
		s.do(func() { s.extend(s.request, l, 1) })
	})
}

func TestScriptedLeaseOutlastedByItsCommitIsNotGrantedCL16(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		outlast := func(what string, call simRequest) {
			leader.hungUntil = s.now + 1500*time.Millisecond
			s.do(func() {
				s.check(s.request(what, call) == simUnknown, "CL16: %s has granted a lease that was over", what)
			})
		}
		req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: simOrders[0].queue, Group: simGroups[0], LeaseSeconds: 1}
		outlast("a pop", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Consumer.Pop(ctx, req)
			return err
		})
		outlast("a commit batch", func(_ context.Context, b *simBroker) error { return s.poll(b, &req, &simLease{}) })
		l := s.mustPop(leader, 1)
		outlast("an extension", func(ctx context.Context, b *simBroker) error {
			_, _, err := shortcut.Extend(ctx, b.replica.Consumer, state.DefaultTenant, l.LeaseID.String(), 1)
			return err
		})
	})
}

func TestScriptedOldReadIndexRepliesConfirmNoLaterReadCL14(t *testing.T) {
	script(t, func(s *sim, old *simMember, _ []*simMember) {
		var replies []*raftpb.Message
		hold := false
		s.network.intercept = func(_, _ *simMember, m *raftpb.Message) bool {
			if m.GetType() != raftpb.MsgHeartbeatResp || len(m.Context) == 0 {
				return false
			}
			replies = append(replies, m)
			return hold
		}
		stale := old.serving()
		s.do(func() { s.read(s.to(stale), simOrders[0]) })
		hold = true
		s.spawn(func() { s.read(s.to(stale), simOrders[0]) })
		s.runFor(10 * time.Millisecond)
		s.network.intercept = nil
		heldAt := s.now
		s.require(len(replies) >= 4, "CL14: two reads have caused only %d replies", len(replies))

		old.pause(5 * time.Second)
		s.mustPush(s.depose(old))
		s.runFor(old.process.pausedUntil - s.now)
		outcome := simDone
		late := s.spawn(func() { outcome = s.read(s.to(stale), simOrders[0]) })
		s.runFor(10 * time.Millisecond)
		s.require(old.serving() == stale, "the old leader has noticed too early")
		s.require(stale.stream.Last() == stale.stream.Durable(), "the read waits for a record, and needs no round")
		for range 2 {
			for _, m := range replies {
				old.process.noteDelivery(m, heldAt, heldAt)
				old.process.core.step(old.process.core.peers.addressOf(m.GetFrom()), proto.CloneOf(m))
			}
			s.runFor(10 * time.Millisecond)
		}
		s.await(simRecovery, "the read has ended", func() bool { return late.wake == nil })
		s.require(outcome == simRefused, "CL14: a deposed leader has answered a read")
	})
}

func TestScriptedReadIsConfirmedWhenTheLeaderBecomesTheOnlyVoterCL14(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		c := leader.process.core
		s.network.intercept = func(_, _ *simMember, m *raftpb.Message) bool {
			return m.GetType() == raftpb.MsgHeartbeatResp && len(m.Context) > 0
		}
		outcome := simUnknown
		read := s.spawn(func() { outcome = s.read(s.to(leader.serving()), simOrders[0]) })
		s.runFor(10 * time.Millisecond)
		for _, m := range followers {
			m.mayStop = true
			s.await(time.Second, "the member is removed", func() bool {
				done, err := c.changes.pursue(c.term, remove(m.id))
				return done && err == nil
			})
			s.discard(m)
		}
		s.network.intercept = nil
		s.await(simRecovery, "the read has ended", func() bool { return read.wake == nil })
		s.require(outcome == simDone, "the read still waits for a member that has been removed")
	})
}

func TestScriptedLeaderServesAgainAfterARefusedProposalCL6(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		c, first := leader.process.core, leader.serving()
		s.isolate(followers[0])
		c.do(func() { c.raft.TransferLeader(followers[0].id) })
		s.require(s.pushTo(leader) == simUnknown && first.retired(), "CL6: a refused proposal has not retired the broker")
		s.runFor(handOverLimit)
		s.require(s.awaitLeader() == leader && c.term == first.term, "the aborted transfer has caused an election")
		s.mustPush(leader)
		s.require(s.ledger.ends[simOrders[0]] == 2, "CL6: the refused push has taken an offset")
	})
}

func TestScriptedLeaderWithAHungDiskGivesUp(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		leader.hungUntil = s.now + time.Hour
		s.require(s.pushTo(leader) == simUnknown, "CL3: a push was acknowledged before the leader had synced it")
		s.mustPush(s.awaitLeader(leader))
	})
}

func TestScriptedEntryIsNotAcknowledgedBeforeItsSyncCL3(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		followers[0].hungUntil, followers[1].hungUntil = s.now+time.Hour, s.now+time.Hour
		s.require(s.pushTo(leader) == simUnknown, "CL3: a push was acknowledged before a majority had synced it")
	})
}

func TestScriptedOldCopyOfADirectoryNeverRunsAgainCL22(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		m := followers[0]
		before := m.copyDir()
		s.mustPush(leader)
		s.awaitAgreement()
		m.kill()
		current := m.dir
		m.dir, m.mayStop = before, true
		m.start()
		s.await(time.Second, "the old copy has stopped", func() bool { return m.stopped != nil })
		s.require(errors.Is(m.stopped, ErrSetup) && strings.Contains(m.stopped.Error(), "old copy"), "it has stopped with: %v", m.stopped)
		m.kill()
		s.require(errors.Is(m.tryStart(), ErrSetup), "CL22: the old copy has started again")
		s.mustPush(leader)
		m.dir, m.mayStop = current, false
	})
}

func TestScriptedFollowerForgetsNoIDByItsOwnClockCL11(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		pushSide := func(want produce.PushStatus) {
			s.do(func() {
				outcome := s.request("push", func(ctx context.Context, b *simBroker) error {
					items := []produce.PushItem{{Queue: "side", TxnID: []byte("a"), Payload: simPayload("a")}, {Queue: "side", Payload: simPayload("b")}}
					results, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
					s.check(err != nil || results[0].Status == want, "CL11: the push has the results %v", results)
					return err
				})
				s.check(outcome == simDone, "a push has failed")
			})
		}
		s.do(func() {
			s.configure("side", state.Setting{Name: "retentionEnabled", Bool: true},
				state.Setting{Name: "retentionSeconds", Int: 1}, state.Setting{Name: "dedupWindowSeconds", Int: 100})
		})
		ahead := followers[0]
		ahead.stop()
		ahead.wallOffset = 400 * time.Second
		ahead.start()
		pushSide(produce.PushQueued)
		for range 30 { // the messages expire, and their ids are flushed and merged
			s.runFor(time.Second)
			s.mustPush(leader)
		}
		s.transfer(ahead)
		pushSide(produce.PushDuplicate)
	})
}

func TestScriptedBackupThatOutlastsItsBrokerIsWholeOrFails(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		b, sink := leader.serving(), &simSlowSink{sim: s}
		backup := s.spawn(func() {
			s.current.broker, b.job = b, s.current
			sink.began = func() { b.job = nil }
			err := b.replica.Backup(context.Background(), sink)
			s.check(err != nil || sink.hasLog, "a backup without its log has succeeded")
		})
		s.runFor(100 * time.Millisecond)
		s.depose(leader)
		s.await(time.Minute, "the backup has ended", func() bool { return backup.wake == nil })
	})
}

// simSlowSink takes so long to begin a backup that the member can load another broker meanwhile.
type simSlowSink struct {
	sim    *sim
	began  func()
	hasLog bool
}

func (k *simSlowSink) Begin(store.Moment) error {
	k.began()
	k.sim.sleep(5 * time.Second)
	return nil
}

func (k *simSlowSink) Add(name string, _ int64, _ io.Reader) error {
	k.hasLog = k.hasLog || strings.HasPrefix(name, "wal/")
	return nil
}

func TestScriptedMemberWithAnotherKeyVotesButDoesNotLeadCL27(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		other := followers[0]
		other.stop()
		other.key = []byte(strings.Repeat("x", 32))
		other.start()
		s.awaitAgreement()
		c := leader.process.core
		c.do(func() { c.raft.TransferLeader(other.id) })
		led := s.runUntil(handOverLimit, func() bool { return s.leader() == other })
		s.require(!led, "CL27: the member with another key has accepted the lead")
		for range 4 {
			leader = s.depose(s.awaitAgreement())
			s.require(leader != other, "CL27: the member with another key serves")
			s.mustPush(leader)
			s.reconnect()
		}
	})
}
