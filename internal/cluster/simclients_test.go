package cluster

import (
	"context"
	"errors"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// simOutcome is what a client knows of its request.
type simOutcome int

const (
	simDone    simOutcome = iota
	simRefused            // nothing was done
	simUnknown
)

// simRequest is a call of a broker by the current task.
type simRequest func(ctx context.Context, b *simBroker) error

// request sends a request to any member that believes that it serves.
func (s *sim) request(what string, call simRequest) simOutcome {
	var serving []*simBroker
	for _, m := range s.members {
		if b := m.serving(); b != nil {
			serving = append(serving, b)
		}
	}
	if len(serving) == 0 {
		return simRefused
	}
	return s.requestTo(simPick(s, serving), what, call)
}

// requestTo sends a request to a broker, which may be retired before the request reaches it.
func (s *sim) requestTo(b *simBroker, what string, call simRequest) simOutcome {
	t, p := s.current, b.process
	t.broker = b
	defer func() { t.broker = nil }()
	if s.sleep(p.scheduling()); p.dead {
		return simRefused
	}
	if b.retired() || s.leader() != p.simMember {
		s.reach("requests to a deposed leader")
	}
	timeout := 15 * time.Second
	if s.network.rough && s.chance(0.1) {
		timeout = s.between(0, time.Second)
	}
	began := s.now
	err := call(s.withTimeout(timeout), b)
	if err == nil && !p.dead {
		p.checkAccepted(what, began)
	}
	var refusal *engine.Refusal
	code := engine.CodeInternal
	if errors.As(err, &refusal) {
		code = refusal.Code
	}
	s.trace("%s on %v: %t %s", what, p, err == nil, code)
	switch {
	case p.dead, err == nil && s.network.rough && s.chance(0.02):
		s.reach("lost responses")
	case err == nil:
		return simDone
	case code == engine.CodeNoLeader, code == engine.CodeStorageFull, code == engine.CodeMaintenance, b.explainsUnavailable(err):
		s.reach("answers " + string(code))
		return simRefused
	case code == engine.CodeOutcomeUnknown, code == engine.CodeTimeout:
		s.reach("answers " + string(code))
	default:
		s.check(false, "%s on %v: %v", what, p, err)
	}
	return simUnknown
}

// inTurn carries out an operation in a commit batch half of the time, as the event loop does. Otherwise,
// or if the batch cannot do it, it calls the broker's own method.
func (s *sim) inTurn(b *simBroker, batched func(*broker.CommitBatch) error, plain func() error) error {
	if s.chance(0.5) {
		return plain()
	}
	s.reach("commit batches")
	batch := b.replica.BeginCommitBatch()
	err := batched(batch)
	s.sleep(b.process.scheduling()) // other requests join the batch
	switch ended := batch.End(); {
	case errors.Is(err, engine.ErrMustWait):
		return plain()
	case err != nil:
		return err
	default:
		return ended
	}
}

// simClients starts new clients now and then, until it is stopped.
type simClients struct {
	sim     *sim
	stopped bool
}

func (c *simClients) every(mean time.Duration, client func()) {
	if s := c.sim; !c.stopped {
		s.spawn(client)
		s.after(s.between(0, 2*mean), func() { c.every(mean, client) })
	}
}

func (c *simClients) stop() { c.stopped = true }

// startClients starts the clients of a seed.
func (s *sim) startClients() (stop func()) {
	clients := &simClients{sim: s}
	every := clients.every
	if simOffloads(s.seed) {
		s.createArchive()
		every(400*time.Millisecond, s.useArchive)
	}
	if s.chance(0.3) { // the other clusters never write data format 4
		s.do(s.createTimedQueue)
		s.do(s.createLimitedQueue)
		s.do(s.createUrgentQueue)
		s.do(s.createMailbox)
		s.do(s.createFilteredGroup)
		s.do(s.createParallelQueue)
		s.do(func() { s.createFollowedQueue(simRunLimit) })
		s.do(s.createWorkflowQueue)
		every(400*time.Millisecond, s.useLock)
		every(600*time.Millisecond, s.useTimer)
		every(800*time.Millisecond, s.useRiders)
		every(300*time.Millisecond, s.workUnderLimits)
		every(600*time.Millisecond, s.changeSidePolicy)
		every(200*time.Millisecond, s.usePriorities)
		every(200*time.Millisecond, s.useReceipts)
		every(400*time.Millisecond, s.useFilter)
		every(300*time.Millisecond, s.useParallelQueue)
		every(200*time.Millisecond, s.useFollowedQueue)
		every(150*time.Millisecond, s.useWorkflows)
	}
	if simErases(s.seed) {
		every(300*time.Millisecond, s.useErasures)
	}
	every(200*time.Millisecond, s.produce)
	every(120*time.Millisecond, s.consume)
	every(200*time.Millisecond, func() { s.read(s.request, simPick(s, simOrders)) })
	every(300*time.Millisecond, s.useSideQueue)
	return clients.stop
}

// simSender is sim.request, or the result of sim.to.
type simSender func(what string, call simRequest) simOutcome

// to returns a sender that keeps to one broker.
func (s *sim) to(b *simBroker) simSender {
	return func(what string, call simRequest) simOutcome { return s.requestTo(b, what, call) }
}

// produce pushes some messages, and mostly repeats that until it knows the outcome.
func (s *sim) produce() {
	var messages []*simMessage
	for range 1 + s.random.IntN(3) {
		messages = append(messages, s.newMessage(simPick(s, simOrders)))
	}
	for try := 0; try < 5 && s.push(s.request, messages...) != simDone && s.chance(0.9); try++ {
		s.sleep(s.between(0, 2*time.Second))
	}
}

func (s *sim) push(send simSender, messages ...*simMessage) simOutcome {
	var items []produce.PushItem
	for _, m := range messages {
		items = append(items, m.item())
	}
	var results []produce.PushResult
	outcome := send("push", func(ctx context.Context, b *simBroker) error {
		return s.inTurn(b, func(batch *broker.CommitBatch) (err error) {
			results, err = batch.PushInto(nil, state.DefaultTenant, nil, items)
			return err
		}, func() (err error) {
			results, err = b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
			return err
		})
	})
	for i, m := range messages {
		if outcome == simDone && results[i].Status == produce.PushBuffered {
			m.promised = true
			s.reach("messages spooled")
		} else if outcome == simDone {
			if results[i].Status == produce.PushDuplicate {
				s.check(m.sent, "%s is new, but was called a duplicate", m.id)
				s.reach("duplicates")
			}
			s.observe(m.partition, results[i].Offset, m.id)
			s.reach("messages acknowledged")
		}
		m.sent = m.sent || outcome != simRefused
	}
	return outcome
}

// read fetches the end of a partition, which must include all that was seen before (CL14).
func (s *sim) read(send simSender, p simPartition) simOutcome {
	return s.readFrom(send, p, max(s.ledger.ends[p]-queend.Offset(s.random.IntN(20)), 0))
}

func (s *sim) readFrom(send simSender, p simPartition, from queend.Offset) simOutcome {
	var got []inspect.Fetched
	var seen queend.Offset
	cutShort := false // by the bucket
	outcome := send("fetch", func(ctx context.Context, b *simBroker) (err error) {
		seen = s.ledger.ends[p]
		failures := b.process.seen.coldFailures
		entry := inspect.FetchEntry{Queue: p.queue, Partition: p.name, Offset: from, MaxBytes: 8 << 20}
		got, err = b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}})
		cutShort = b.process.seen.coldFailures > failures
		return err
	})
	if outcome == simDone {
		f := &got[0]
		s.check(f.HighWatermark >= seen, "CL14: a read of %v ends at %d, but %d messages were seen before it began", p, f.HighWatermark, seen)
		s.check(from+queend.Offset(len(f.Records)) == f.HighWatermark || cutShort && len(f.Records) > 0,
			"a read of %v from %d to %d has %d messages", p, from, f.HighWatermark, len(f.Records))
		for i := range f.Records {
			s.observeMessage(p, &f.Records[i])
		}
		s.reach("reads")
	}
	return outcome
}

func (s *sim) configure(queue string, settings ...state.Setting) simOutcome {
	return s.request("configure", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Admin.Configure(ctx, admin.Configure{Tenant: state.DefaultTenant, Queue: queue, Settings: settings})
		return err
	})
}

func (s *sim) setMaintenance(on bool) (status admin.MaintenanceStatus, done bool) {
	outcome := s.request("maintenance", func(ctx context.Context, b *simBroker) (err error) {
		status, err = b.replica.Admin.SetMaintenance(ctx, on)
		return err
	})
	return status, outcome == simDone
}

var simSideQueues = []string{"side.a", "side.b"}

// simIDWindow is how many seconds the side queues keep an id.
const simIDWindow = 3

// useSideQueue does something to a queue that is not in the ledger, because its messages expire and
// it is deleted. What becomes of it shows in the digests.
func (s *sim) useSideQueue() {
	tenant, queue, group := state.DefaultTenant, simPick(s, simSideQueues), simPick(s, simGroups)
	switch n := s.random.IntN(20); {
	case n < 4:
		s.configure(queue,
			state.Setting{Name: "partitionIdleSeconds", Int: int64(n)},
			state.Setting{Name: "retentionEnabled", Bool: true}, state.Setting{Name: "retentionSeconds", Int: 1 + s.random.Int64N(4)},
			state.Setting{Name: "completedRetentionSeconds", Int: s.random.Int64N(2)}, state.Setting{Name: "deadLetterRetentionSeconds", Int: 2},
			state.Setting{Name: "dedupWindowSeconds", Int: simIDWindow}, state.Setting{Name: "encryptionEnabled", Bool: s.chance(0.3)})
	case n < 5:
		s.request("delete a queue", func(ctx context.Context, b *simBroker) error {
			existed, err := b.replica.Admin.DeleteQueue(ctx, tenant, queue)
			if existed && err == nil {
				s.reach("queues deleted")
			}
			return err
		})
	case n < 6:
		s.request("delete a group", func(ctx context.Context, b *simBroker) error {
			_, existed, err := b.replica.Admin.DeleteGroup(ctx, tenant, group, &queue, true)
			if existed && err == nil {
				s.reach("groups deleted")
			}
			return err
		})
	case n < 11:
		s.request("pop and ack", func(ctx context.Context, b *simBroker) error {
			res, err := b.replica.Consumer.Pop(ctx, consume.PopRequest{Tenant: tenant, Queue: queue, Group: group, Batch: 2, Partitions: 2, LeaseSeconds: 2})
			if err == nil && len(res.Messages) > 0 && s.chance(0.8) {
				_, err = b.replica.Consumer.Ack(ctx, tenant, group, simAckItems(res, res.Messages, simPick(s, []consume.Signal{consume.Completed, consume.DLQ})))
			}
			return err
		})
	case n < 12:
		s.request("trace", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Telemetry.RecordTrace(ctx, queend.ID{byte(s.random.IntN(3))}, inspect.TraceEntry{PartitionID: "p", TxnID: "a", Data: []byte("1")})
			return err
		})
	case n < 14:
		s.request("fetch", func(ctx context.Context, b *simBroker) error {
			got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: tenant, Entries: []inspect.FetchEntry{{Queue: queue, Partition: "p0"}}})
			if err == nil && got[0].LogStart > 0 {
				s.reach("reads after retention")
			}
			return err
		})
	default:
		item := produce.PushItem{Queue: queue, Partition: simPick(s, simOrders).name, TxnID: []byte{'a' + byte(s.random.IntN(26))}, Payload: simPayload("side")}
		s.request("push", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{item})
			return err
		})
	}
}
