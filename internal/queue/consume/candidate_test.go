package consume

import (
	"math/rand/v2"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// The state may change while a pop reads. A claim that used a stale read would repeat or skip messages.
func TestAReadServesOnlyThePositionForWhichItBegan(t *testing.T) {
	f := func(name string, wanted int, covers bool, change func(*candidate)) {
		t.Helper()
		c := &candidate{from: 5}
		c.read.start(c, 3, new(store.View))
		c.read.loaded = make([]segment.Message, 3)
		change(c)
		assert.Equal(t, c.read.covers(c, wanted), covers, name)
		if covers {
			assert.Equal(t, len(c.read.first(wanted)), min(wanted, len(c.read.loaded)), name)
		}
	}
	f("nothing has changed", 3, true, func(*candidate) {})
	f("fewer are wanted", 2, true, func(*candidate) {})
	f("more are wanted", 4, false, func(*candidate) {})
	f("it has ended early", 4, true, func(c *candidate) { c.read.loaded = c.read.loaded[:2] })
	f("it has not finished", 3, false, func(c *candidate) { c.read.loaded = nil })
	f("a message was removed", 3, false, func(c *candidate) { c.from++ })
	f("the cursor has changed", 3, false, func(c *candidate) { c.pos.Cursor = new(state.Cursor) })
}

func TestABatchSpansAsManyPendingMessagesAsWereAskedFor(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 500 {
		var marks *state.Marks
		for range random.IntN(15) {
			marks = marks.WithDone(queend.Offset(random.IntN(30)))
		}
		from, n := marks.Next(queend.Offset(random.IntN(10))), 1+random.IntN(8)
		end := from
		for range n {
			end = marks.Next(end) + 1
		}
		assert.Equal(t, endOfBatch(marks, from, n), end, "%d from %d with %+v", n, from, marks)
	}
}

func TestFL44_AMessageExpiresAtTheEndOfItsLifetime(t *testing.T) {
	oc := orderedClaim{svc: &Service{engine: &engine.Engine{}, state: state.New()}}
	msgs := []segment.Message{{TTLSeconds: 1}, {TTLSeconds: 1, Time: 1}, {}, {TTLSeconds: 1}, {}}
	c := &candidate{max: 10, msgs: msgs}
	assert.Equal(t, len(oc.splitUnwanted(c, state.Second)), 1)
	assert.Equal(t, len(c.msgs), 2)
}
