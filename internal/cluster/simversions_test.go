package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// mustCall sends a request of a script.
func (s *sim) mustCall(name string, send func(context.Context, *simBroker) error) {
	s.do(func() { s.require(s.request(name, send) == simDone, "%s has failed", name) })
}

func (s *sim) pushVersion(queue, id, payload string, replace bool, want produce.PushStatus) {
	item := produce.PushItem{Queue: queue, TxnID: []byte(id), Payload: []byte(payload), Replace: replace}
	var got []produce.PushResult
	s.mustCall("push", func(ctx context.Context, b *simBroker) (err error) {
		got, err = b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
		return err
	})
	s.require(got[0].Status == want, "J11: version %s of %s gets %+v", payload, id, got[0])
}

// startVersion pops a job with a payload, or none for "". It returns the function that completes it.
func (s *sim) startVersion(queue, want string) (complete func()) {
	var got *consume.PopResult
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Batch: 1, LeaseSeconds: 3600}
	s.mustCall("pop", func(ctx context.Context, b *simBroker) (err error) {
		got, err = b.replica.Consumer.Pop(ctx, req)
		return err
	})
	var payload string
	var items []consume.AckItem
	for _, m := range got.Messages {
		payload = string(m.Payload)
		items = append(items, consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: got.LeaseID.String(), Signal: consume.Completed,
			DelayMS: -1,
		})
	}
	s.require(payload == want, "J11: a pop gets version %q, want %q", payload, want)
	return func() {
		s.mustCall("ack", func(ctx context.Context, b *simBroker) error {
			return errorOf(b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", items))
		})
	}
}

// wantStates takes words like "a=completed".
func (s *sim) wantStates(queue, want string) {
	query := job.Query{Scope: job.Scope{Tenant: state.DefaultTenant, Queue: queue}}
	for word := range strings.FieldsSeq(want) {
		query.Jobs = append(query.Jobs, job.Ref{ID: []byte(word[:1])})
	}
	var jobs []job.Job
	s.mustCall("look up", func(ctx context.Context, b *simBroker) (err error) {
		jobs, err = b.replica.Jobs.Get(ctx, query)
		return err
	})
	var got []string
	for i := range jobs {
		got = append(got, fmt.Sprintf("%s=%s", jobs[i].ID, jobs[i].State))
	}
	s.require(strings.Join(got, " ") == want, "J2: the jobs are %s, want %s", got, want)
}

// withNewLeaders runs a script twice. Its leaders know the state from following the log, and then from a checkpoint.
func withNewLeaders(t *testing.T, run func(s *sim, changeLeader func())) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, _ []*simMember) {
				run(s, func() {
					s.replaceLeader(leader, restart)
					leader = s.awaitAgreement()
				})
			})
		})
	}
}

func TestScriptedEveryLeaderRunsTheVersionsOfAJobInTurnJ11(t *testing.T) {
	const queue = "versions"
	withNewLeaders(t, func(s *sim, changeLeader func()) {
		s.do(func() { s.configure(queue, state.ParallelDelivery, state.Setting{Name: "dedupWindowSeconds", Int: 1}) })
		s.pushVersion(queue, "a", "1", false, produce.PushQueued)
		s.pushVersion(queue, "a", "2", true, produce.PushQueued)
		changeLeader()
		s.pushVersion(queue, "a", "3", false, produce.PushDuplicate)
		complete := s.startVersion(queue, "2")
		s.pushVersion(queue, "a", "4", true, produce.PushScheduled)
		changeLeader()
		s.startVersion(queue, "")
		complete()
		s.runFor(15 * time.Second)
		op := timer.Op{Queue: queue, Key: "k", TxnID: []byte("a"), Payload: []byte("5"), Follow: true}
		s.mustCall("schedule", func(ctx context.Context, b *simBroker) error {
			return errorOf(b.replica.Timers.Apply(ctx, state.DefaultTenant, nil, []timer.Op{op}))
		})
		changeLeader()
		complete = s.startVersion(queue, "4")
		s.startVersion(queue, "")
		complete()
		s.runFor(15 * time.Second)
		s.startVersion(queue, "5")()
		s.wantStates(queue, "a=completed")
	})
}

func TestScriptedEveryLeaderKnowsTheCompletedRangeOfACursorJ2(t *testing.T) {
	const queue = "ordered"
	withNewLeaders(t, func(s *sim, changeLeader func()) {
		for i, id := range []string{"a", "b", "c"} {
			s.pushVersion(queue, id, fmt.Sprint(i), false, produce.PushQueued)
		}
		s.startVersion(queue, "0")()
		s.mustCall("cancel", func(ctx context.Context, b *simBroker) error {
			scope := job.Scope{Tenant: state.DefaultTenant, Queue: queue}
			return errorOf(b.replica.Jobs.Cancel(ctx, scope, job.Ref{ID: []byte("b")}))
		})
		changeLeader()
		s.wantStates(queue, "a=completed b=cancelled c=waiting")
		s.startVersion(queue, "2")() // which moves the first range out of the cursor
		changeLeader()
		s.wantStates(queue, "a=completed b=cancelled c=completed")
	})
}
