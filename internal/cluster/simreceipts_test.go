package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// The messages of simMailbox are completed one by one, as those of a FIFO queue of the SQS API are. They move to
// simRedriven after simMaxReceives deliveries.
const (
	simMailbox     = "mailbox"
	simRedriven    = "redriven"
	simMaxReceives = 3
)

var simMailPartitions = []string{"m0", "m1"}

// simReceipts is what the clients of these queues were told.
type simReceipts struct {
	letters    map[string]*simLetter // by transaction id, which is also the send key
	edits      int                   // that were acknowledged
	mayBeEdits int                   // that were not refused
}

type simLetter struct {
	id                        queend.ID // zero until a response has it
	sent                      bool      // by a request that was not refused
	completed, mayBeCompleted bool
	deliveries                []*simReceipt
}

// simReceipt is a delivery, on which its holder relies in [from, until), in true time.
type simReceipt struct {
	consume.Receipt
	key         string
	count       int64
	from, until time.Duration
}

func (s *sim) createMailbox() {
	s.receipts = simReceipts{letters: map[string]*simLetter{}}
	s.check(s.editMailbox() == simDone && s.configure(simRedriven) == simDone, "%s cannot be created", simMailbox)
}

// editMailbox makes an annotation one longer.
func (s *sim) editMailbox() simOutcome {
	outcome := s.request("edit a queue", func(ctx context.Context, b *simBroker) error {
		return b.replica.Admin.EditQueue(ctx, state.DefaultTenant, simMailbox, func(q *admin.QueueSetup) (admin.QueueEdit, error) {
			tally := "|"
			if q != nil {
				tally += q.Annotations["tally"]
			}
			return admin.QueueEdit{Annotations: map[string]string{"tally": tally}}, nil
		})
	})
	if outcome != simRefused {
		s.receipts.mayBeEdits++
	}
	if outcome == simDone {
		s.receipts.edits++
	}
	return outcome
}

func (s *sim) newLetter() (key string) {
	key = strconv.Itoa(len(s.receipts.letters))
	s.receipts.letters[key] = &simLetter{}
	return key
}

// identify takes note of a response that has the id of a message.
func (s *sim) identify(key string, id queend.ID) *simLetter {
	l := s.receipts.letters[key]
	s.check(l.id.IsZero() || l.id == id, "SQ26: the key %s has two messages", key)
	l.id = id
	return l
}

func (s *sim) sendLetter(partition, key string) simOutcome {
	req := &produce.SendRequest{
		Tenant: state.DefaultTenant, Queue: simMailbox, Keys: []string{key}, KeySeconds: 86400,
		Items: []produce.PushItem{{Partition: partition, TxnID: []byte(key), Payload: simPayload(key)}},
	}
	var sent []produce.Sent
	outcome := s.request("send", func(ctx context.Context, b *simBroker) error {
		return s.inTurn(b, func(batch *broker.CommitBatch) (err error) {
			sent, err = batch.Send(ctx, req)
			return err
		}, func() (err error) {
			sent, err = b.replica.Producer.Send(ctx, req)
			return err
		})
	})
	l := s.receipts.letters[key]
	l.sent = l.sent || outcome != simRefused
	if outcome == simDone {
		s.identify(key, sent[0].ID)
	}
	return outcome
}

// receiveLetters returns the deliveries of one receive.
func (s *sim) receiveLetters(send simSender, seconds int64) (all []*simReceipt) {
	var res *consume.PopResult
	var until time.Duration
	outcome := send("receive", func(ctx context.Context, b *simBroker) (err error) {
		until = b.process.leaseEnd(seconds)
		res, err = b.replica.Consumer.Pop(ctx, consume.PopRequest{
			Tenant: state.DefaultTenant, Queue: simMailbox, Batch: 10, Partitions: 2, LeaseSeconds: seconds,
			Receive: &consume.Receive{MaxReceives: simMaxReceives, RedriveTo: simRedriven},
		})
		return err
	})
	if outcome != simDone {
		return nil
	}
	for _, m := range res.Messages {
		r := &simReceipt{Receipt: consume.Receipt{Partition: m.PartitionUUID, Offset: m.Offset, Lease: res.LeaseID}, key: string(m.TxnID), from: s.now, until: until}
		r.count, _ = m.Receives()
		l := s.identify(r.key, m.ID)
		// During push maintenance a message cannot move, and is delivered instead.
		s.check(r.count <= simMaxReceives || s.reached["maintenance periods"] > 0, "SQ42: %s is received %d times", r.key, r.count)
		l.deliveries, all = append(l.deliveries, r), append(all, r)
	}
	return all
}

// settleLetter completes a message, or else sets its timeout.
func (s *sim) settleLetter(send simSender, r *simReceipt, complete bool, seconds int64) (applied bool) {
	req := &consume.SettleRequest{
		Tenant: state.DefaultTenant, Queue: simMailbox, MaxSeconds: 86400,
		Changes: []consume.ReceiptChange{{Receipt: r.Receipt, Complete: complete, Seconds: seconds}},
	}
	var results []consume.ReceiptStatus
	began, until := s.now, r.until
	outcome := send("settle", func(ctx context.Context, b *simBroker) error {
		until = b.process.leaseEnd(seconds)
		return s.inTurn(b, func(batch *broker.CommitBatch) (err error) {
			results, err = batch.Settle(ctx, req)
			return err
		}, func() (err error) {
			results, err = b.replica.Consumer.Settle(ctx, req)
			return err
		})
	})
	l := s.receipts.letters[r.key]
	applied = outcome == simDone && results[0] == consume.ReceiptApplied
	switch {
	case outcome == simRefused:
	case outcome == simDone && !applied:
		s.check(s.now > r.until-simRounding, "SQ37: the receipt of %s lasts until %v, and has the result %d", r.key, r.until, results[0])
	case complete:
		s.check(!applied || !l.completed, "SQ38: %s is completed twice", r.key)
		l.completed, l.mayBeCompleted, r.until = l.completed || applied, true, min(r.until, began)
	case applied:
		r.until = until
		s.reach("timeouts changed")
	default:
		r.until = min(r.until, until)
	}
	return applied
}

// useReceipts sends a message, which it may repeat to another partition, or handles some in any order.
func (s *sim) useReceipts() {
	switch n := s.random.IntN(20); {
	case n < 1:
		s.editMailbox()
	case n < 14:
		key := s.newLetter()
		for try := 0; try < 4 && (s.sendLetter(simPick(s, simMailPartitions), key) != simDone || s.chance(0.2)); try++ {
			s.sleep(s.between(0, 2*time.Second))
		}
	default:
		all := s.receiveLetters(s.request, s.random.Int64N(3))
		for _, i := range s.random.Perm(len(all)) {
			if s.sleep(s.between(0, 100*time.Millisecond)); s.chance(0.2) {
				s.settleLetter(s.request, all[i], false, s.random.Int64N(3))
			}
			if s.chance(0.6) && s.settleLetter(s.request, all[i], true, 0) && i > 0 {
				s.reach("messages completed out of order")
			}
		}
	}
}

// auditReceipts checks that each message is stored once, and that it is done exactly if it was completed by its own
// receipt or redriven.
func (s *sim) auditReceipts() {
	if s.receipts.letters == nil {
		return
	}
	s.mustRequest("read the annotations", func(ctx context.Context, b *simBroker) error {
		q, err := b.replica.Admin.Setup(state.DefaultTenant, simMailbox)
		n := len(q.Annotations["tally"])
		s.check(n >= s.receipts.edits && n <= s.receipts.mayBeEdits, "SQ14: the queue has had %d edits, but %d were acknowledged", n, s.receipts.edits)
		return cmp.Or(err, b.replica.Confirm(ctx))
	})
	stored, redriven := s.countLetters(simMailbox), s.countLetters(simRedriven)
	for _, key := range slices.Sorted(maps.Keys(s.receipts.letters)) {
		l := s.receipts.letters[key]
		s.check(stored[key] == 1 && l.sent || stored[key] == 0 && l.id.IsZero(), "SQ26: %s is stored %d times", key, stored[key])
		s.check(redriven[key] == 0 || redriven[key] == 1 && !l.completed, "SQ42: %s is redriven %d times; completed: %t", key, redriven[key], l.completed)
		if redriven[key] > 0 {
			s.reach("messages redriven")
		}
		for i, a := range l.deliveries {
			for _, b := range l.deliveries[:i] {
				s.check(a.count != b.count, "SQ35: two deliveries of %s have the count %d", key, a.count)
				s.check(min(a.until, b.until)-max(a.from, b.from) < simRounding, "CL15: two timeouts of %s overlap: %+v and %+v", key, *b, *a)
			}
		}
		if len(l.deliveries) > 0 {
			s.checkDone(l, redriven[key] > 0)
		}
	}
}

// countLetters returns how often a queue stores each key.
func (s *sim) countLetters(queue string) map[string]int {
	counts := map[string]int{}
	for _, name := range simMailPartitions {
		s.mustRequest("read letters", func(ctx context.Context, b *simBroker) error {
			got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: queue, Partition: name, MaxBytes: 1 << 20}}})
			for i := 0; err == nil && i < len(got[0].Records); i++ {
				m := &got[0].Records[i]
				s.identify(string(m.TxnID), m.ID)
				counts[string(m.TxnID)]++
			}
			return err
		})
	}
	return counts
}

// checkDone asks whether a message is done, with a receipt that has no lease and so changes nothing.
func (s *sim) checkDone(l *simLetter, redriven bool) {
	r := l.deliveries[0]
	probe := consume.ReceiptChange{Receipt: consume.Receipt{Partition: r.Partition, Offset: r.Offset}}
	s.mustRequest("probe a receipt", func(ctx context.Context, b *simBroker) error {
		results, err := b.replica.Consumer.Settle(ctx, &consume.SettleRequest{Tenant: state.DefaultTenant, Queue: simMailbox, Changes: []consume.ReceiptChange{probe}})
		if err == nil && results[0] == consume.ReceiptDone {
			s.check(l.mayBeCompleted || redriven, "SQ38: %s is done, but nobody has completed it", r.key)
		} else if err == nil {
			s.check(!l.completed && !redriven, "SQ38: %s is pending; completed: %t, redriven: %t", r.key, l.completed, redriven)
		}
		return err
	})
}

// The new leader knows the marks, keys and annotations from following the log, and after the restart from a checkpoint.
func TestScriptedANewLeaderHonoursReceiptsSQ37SQ38(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				var held []*simReceipt
				s.do(func() {
					s.createMailbox()
					for range 4 {
						s.sendLetter("m0", s.newLetter())
					}
					held = s.receiveLetters(s.request, 3600)
					s.require(len(held) == 4, "a receive has %d messages", len(held))
					s.settleLetter(s.request, held[1], true, 0)
				})
				s.replaceLeader(first, restart)
				next := s.to(s.awaitAgreement().serving())
				s.do(func() {
					s.sendLetter("m1", held[1].key)
					s.sendLetter("m0", s.newLetter())
					s.settleLetter(next, held[3], true, 0)
					s.settleLetter(next, held[0], false, 0)
					s.settleLetter(next, held[2], false, 0)
					var got []string
					for _, r := range s.receiveLetters(next, 1) {
						got = append(got, fmt.Sprint(r.key, ":", r.count))
					}
					s.check(strings.Join(got, " ") == "0:2 2:2 4:1", "SQ35, SQ38: the new leader has delivered %v", got)
					s.auditReceipts()
				})
			})
		})
	}
}

func TestScriptedANewLeaderGoesOnWithAMoveTaskSQ50(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		var want []string
		s.do(func() {
			s.createMailbox()
			for range 40 {
				key := s.newLetter()
				s.sendLetter("m0", key)
				want = append(want, string(simPayload(key)))
			}
			s.mustRequest("start a move", func(ctx context.Context, b *simBroker) error {
				task := deadletter.RedriveTask{Destination: simRedriven, PerSecond: 2}
				_, err := b.replica.Redrives.Start(ctx, state.DefaultTenant, simMailbox, task)
				return err
			})
		})
		s.replaceLeader(first, false)
		s.awaitAgreement()
		got := s.movedLetters()
		s.require(len(got) > 0 && len(got) < len(want), "the leader has changed after %d moves", len(got))
		s.runFor(time.Minute)
		got = s.movedLetters()
		s.check(slices.Equal(got, want), "SQ50: the task has moved %v", got)
	})
}

// movedLetters returns the payloads in the first partition of simRedriven.
func (s *sim) movedLetters() (payloads []string) {
	entries := []inspect.FetchEntry{{Queue: simRedriven, Partition: "m0", MaxBytes: 1 << 20}}
	s.do(func() {
		s.mustRequest("read letters", func(ctx context.Context, b *simBroker) error {
			got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: entries})
			for i := 0; err == nil && i < len(got[0].Records); i++ {
				payloads = append(payloads, string(got[0].Records[i].Payload))
			}
			return err
		})
	})
	return payloads
}
