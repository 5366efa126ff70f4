package ephemeral

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/state"
)

// model follows the rules for one queue in the plainest way: every message knows where each group stands.
type model struct {
	Options
	messages []*modelMessage
	skipped  map[string]int64 // has every group
	drops    Drops
}

type modelMessage struct {
	id, partition, payload string
	pushedAt               int64
	read                   map[string]*modelDelivery // by group
}

type modelDelivery struct {
	attempts, until int64
	finished        bool
}

func (m *model) dropOldest(count *int64) {
	for g := range m.skipped {
		if m.messages[0].read[g] == nil {
			m.skipped[g]++
		}
	}
	m.messages = m.messages[1:]
	*count++
}

func (m *model) fail(d *modelDelivery) Outcome {
	d.until = 0
	if d.attempts < m.RetryLimit {
		return Redelivered
	}
	d.finished = true
	m.drops.Retry++
	return Acked
}

// settle applies the time, and frees what all groups have finished.
func (m *model) settle(now int64) {
	for m.TTLSeconds > 0 && len(m.messages) > 0 && m.messages[0].pushedAt+m.TTLSeconds*state.Second <= now {
		m.dropOldest(&m.drops.TTL)
	}
	m.messages = slices.DeleteFunc(m.messages, func(x *modelMessage) bool {
		finished := 0
		for _, d := range x.read {
			if !d.finished && d.until != 0 && d.until <= now {
				m.fail(d)
			}
			if d.finished {
				finished++
			}
		}
		return finished > 0 && finished == len(m.skipped)
	})
}

func (m *model) push(partition string, payloads []string, now int64) (accepted bool) {
	if m.Policy == Reject && len(m.messages)+len(payloads) > int(m.MaxLength) {
		return false
	}
	for _, payload := range payloads {
		m.messages = append(m.messages, &modelMessage{"", partition, payload, now, map[string]*modelDelivery{}})
	}
	for len(m.messages) > int(m.MaxLength) {
		m.dropOldest(&m.drops.Bounds)
	}
	return true
}

func (m *model) pop(req PopRequest, now int64) []*modelMessage {
	m.skipped[req.Group] += 0
	var returned, unread []*modelMessage
	for _, x := range m.messages {
		switch d := x.read[req.Group]; {
		case req.Partition != "" && x.partition != req.Partition:
		case d == nil:
			unread = append(unread, x)
		case !d.finished && d.until == 0:
			returned = append(returned, x)
		}
	}
	found := slices.Concat(returned, unread)
	found = found[:min(len(found), req.Batch)]
	for _, x := range found {
		attempts := int64(1)
		if d := x.read[req.Group]; d != nil {
			attempts += d.attempts
		}
		x.read[req.Group] = &modelDelivery{attempts, now + m.LeaseSeconds*state.Second, req.AutoAck}
	}
	return found
}

func (m *model) ack(group string, ack Ack) Outcome {
	for _, x := range m.messages {
		switch d := x.read[group]; {
		case x.id != ack.ID || d == nil || d.finished || d.until == 0:
		case ack.Failed:
			return m.fail(d)
		default:
			d.finished = true
			return Acked
		}
	}
	return Unknown
}

func (m *model) check(r *rig) {
	depth, err := r.Depth(r.t.Context(), tenant, "q", "")
	assert.NilError(r.t, err)
	assert.Assert(r.t, int(depth.Pending) == len(m.messages) && len(depth.Groups) == len(m.skipped), "%+v", depth)
	for _, g := range depth.Groups {
		want := GroupDepth{Name: g.Name, Skipped: m.skipped[g.Name]}
		for _, x := range m.messages {
			if d := x.read[g.Name]; d == nil || !d.finished {
				want.Pending++
			}
		}
		assert.Equal(r.t, g, want)
	}
	assert.Equal(r.t, r.Stats().Drops, m.drops)
	r.checkMemory()
}

// modelRun applies the same random operations to a model and a service.
type modelRun struct {
	*rig
	model  model
	random *rand.Rand
	ids    []string // of all deliveries so far
	pushed int
}

func (r *modelRun) pick(words ...string) string { return words[r.random.IntN(len(words))] }

func (r *modelRun) configure() {
	n := r.random.Int64N
	r.model.Options = Options{
		MaxLength: 3 + n(40), Policy: Policy(r.pick(string(Reject), string(DropOldest))), TTLSeconds: 6 * n(3),
		LeaseSeconds: 1 + n(4), RetryLimit: 1 + n(3),
	}
	r.declare("q", r.model.Options)
}

func (r *modelRun) step() {
	m, group := &r.model, r.pick("a", "a", "b", "c")
	switch n := r.random.IntN(100); {
	case n < 20:
		partition, payloads := r.pick("p", "q", "r"), make([]string, 1+r.random.IntN(5))
		for i := range payloads {
			r.pushed++
			payloads[i] = strconv.Itoa(r.pushed)
		}
		assert.Equal(r.t, r.tryPush("q", partition, payloads...) == nil, m.push(partition, payloads, r.clock))
	case n < 55:
		req := PopRequest{Queue: "q", Group: group, Partition: r.pick("", "", "p", "q"), Batch: 1 + r.random.IntN(4), AutoAck: n%3 == 0}
		got, want := r.take(req), m.pop(req, r.clock)
		assert.Equal(r.t, len(got), len(want))
		for i, x := range want {
			assert.Assert(r.t, x.id == got[i].ID || x.id == "" && !slices.Contains(r.ids, got[i].ID))
			assert.Equal(r.t, fmt.Sprint(string(got[i].Payload), got[i].Partition, got[i].Attempts), fmt.Sprint(x.payload, x.partition, x.read[group].attempts))
			x.id, r.ids = got[i].ID, append(r.ids, got[i].ID)
		}
	case n < 88:
		ack := Ack{r.pick(r.ids[max(len(r.ids)-6, 0):]...), n%3 == 0}
		got, err := r.Ack(r.t.Context(), &AckRequest{tenant, "q", group, []Ack{ack}})
		assert.NilError(r.t, err)
		assert.Equal(r.t, got[0], m.ack(group, ack))
	case n < 94:
		r.advance(state.Second)
	case n < 97:
		r.clock += state.Second // requests must not depend on a punctual Tick
	case n < 99:
		r.configure()
	default:
		dropped, err := r.Reset(tenant, "q")
		assert.Assert(r.t, err == nil && int(dropped) == len(m.messages))
		m.messages = nil
		for g := range m.skipped {
			m.skipped[g] = 0
		}
	}
	m.settle(r.clock)
	m.check(r.rig)
}

func TestRandomOperationsFollowTheRules(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := &modelRun{rig: newRig(t, engine.EphemeralConfig{}), random: rand.New(rand.NewPCG(seed, 0)), ids: []string{"none"}}
			r.model.skipped = map[string]int64{}
			r.configure()
			for range 1000 {
				r.step()
			}
		})
	}
}
