package ephemeral

import (
	"math/rand/v2"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// rig is a service without a log, on a clock that the test moves. Using the log would panic (E19).
type rig struct {
	*Service
	t     testing.TB
	clock int64
}

var tenant = state.DefaultTenant

func newRig(t testing.TB, limits engine.EphemeralConfig) *rig {
	r := &rig{t: t, clock: state.Day}
	e, err := engine.New(engine.Config{Now: func() int64 { return r.clock }, Rand: rand.New(rand.NewPCG(1, 2)), Ephemeral: limits})
	assert.NilError(t, err)
	r.Service = New(e, nil)
	r.Load()
	return r
}

func (r *rig) advance(micros int64) {
	r.clock += micros
	r.Tick()
}

// declare is Configure without the row.
func (r *rig) declare(name string, options Options) {
	assert.NilError(r.t, r.applyDeclaration(queueKey(tenant, name), options))
}

func (r *rig) tryPush(queue, partition string, payloads ...string) error {
	req := &PushRequest{Tenant: tenant, Queue: queue, Partition: partition}
	for _, payload := range payloads {
		req.Payloads = append(req.Payloads, []byte(payload))
	}
	return r.Push(r.t.Context(), req)
}

func (r *rig) add(queue, partition string, payloads ...string) {
	r.t.Helper()
	assert.NilError(r.t, r.tryPush(queue, partition, payloads...))
}

func (r *rig) take(req PopRequest) []Message {
	r.t.Helper()
	req.Tenant = tenant
	messages, err := r.Pop(r.t.Context(), &req)
	assert.NilError(r.t, err)
	return messages
}

func payloadsOf(messages []Message) string {
	var all []string
	for _, m := range messages {
		all = append(all, string(m.Payload))
	}
	return strings.Join(all, " ")
}

// waiter is a parked pop.
type waiter struct {
	*Poll
	t     testing.TB
	woken bool
}

// wait parks a pop for a minute.
func (r *rig) wait(req PopRequest) *waiter {
	r.t.Helper()
	req.Tenant, req.WaitMS = tenant, 60_000
	w := &waiter{t: r.t}
	var err error
	w.Poll, err = r.BeginPop(&req, func() { w.woken = true })
	assert.NilError(r.t, err)
	w.staysParked()
	return w
}

func (w *waiter) staysParked() {
	w.t.Helper()
	w.woken = false
	_, done, err := w.Next()
	assert.Assert(w.t, !done, "the pop has ended: %v", err)
}

// gets checks that the pop has been woken, and what it then responds.
func (w *waiter) gets(want string) []Message {
	w.t.Helper()
	assert.Assert(w.t, w.woken, "the pop was not woken")
	messages, done, err := w.Next()
	assert.Assert(w.t, done && err == nil, "done %v, error %v", done, err)
	assert.Equal(w.t, payloadsOf(messages), want)
	return messages
}

// checkMemory counts everything again.
func (r *rig) checkMemory() {
	r.t.Helper()
	var total, messages int64
	r.queues.Scan(func(key string, q *queue) bool {
		cost := queueCost(key)
		q.groups.Scan(func(name string, _ *group) bool { cost += groupCost(name); return true })
		q.messages.Scan(func(_ uint64, m *message) bool { cost += messageCost(m.payload); return true })
		q.partitions.Scan(func(name string, p *partition) bool {
			cost += partitionCost(name) + cursorBytes*int64(p.cursors.Len())
			return true
		})
		if t := q.deliveries; t != nil {
			assert.Equal(r.t, t.all.Len(), t.leased.Len()+t.returned.Len())
			assert.Equal(r.t, t.returnedIn.Len(), t.returned.Len())
			cost += deliveriesBytes + deliveryBytes*int64(t.all.Len())
		}
		assert.Equal(r.t, q.memory, cost)
		assert.Equal(r.t, q.isIdle(), q.idle != nil)
		total, messages = total+cost, messages+q.length()
		return true
	})
	s := r.Stats()
	assert.Assert(r.t, s.Bytes == total && s.Messages == messages && total <= s.MaxBytes, "%+v, counted %d", s, total)
}
