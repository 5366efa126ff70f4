package linear

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestOnlyAnElectionOrALostCallExcusesACluster(t *testing.T) {
	const soon, late = 0, 1200 * time.Millisecond
	two := func() *canary { return new(canary).push(0, 1, 2).pop(soon, 1, 0, 1, 1, 2) }
	one := func() *canary { return new(canary).push(0, 1) }
	const before, inFirstPop, after = 0, 3500 * time.Microsecond, 100 * time.Millisecond
	f := func(name string, c *canary, takeover time.Duration) {
		t.Helper()
		c.check(t, name, takeover)
	}
	f("ok: a lease ends late across an election", two().pop(late, 0, 0, 0), after)
	f("no: a lease ends late without one", two().pop(late, 0, 0, 0), before)
	f("no: a lease ends early across an election", two().pop(2*after, 2, 0, 2, 1, 2), after)
	f("no: a lease that was over is revived", two().extend(late, 1, 0).extend(late, 1, 1), 2*time.Second)
	f("ok: a lost push takes effect much later", one().lose().pop(late, 0, 0, 0).pop(late, 1, 0, 1, 1), before)
	f("ok: and after every bound of the search", one().lose().pop(time.Minute, 0, 0, 0).pop(late, 1, 0, 1, 1), before)
	f("no: a lost push is seen and then gone", one().lose().add(soon, op{kind: opRead, log: number("", 1)}).add(soon, op{kind: opRead}), after)
	f("ok: a pop is repeated across an election", one().pop(soon, 0, 0, 0), inFirstPop)
	f("no: a pop is empty without one", one().pop(soon, 0, 0, 0), after)
	stopping := one().pop(soon, 0, 0, 0)
	stopping.ops[1].patient, stopping.ops[1].closed = true, true
	f("no: a long poll is empty because its member stops", stopping, after)
}

// Each lost ack has made its message a dead letter, or its twin has completed it. Only the last call tells
// which, so a search that does not look ahead has 2^40 beginnings to try.
func TestDeadLettersResolveLostCallsLongAfterwards(t *testing.T) {
	f := func(name string, listed func(offset int32) bool) {
		t.Helper()
		c, final := new(canary), op{kind: opDeadLetters}
		for offset := range int32(41) {
			msg, lease := int(offset)+1, offset+1
			c.push(offset, msg).pop(0, lease, offset, 1, msg)
			if offset < 40 {
				c.ack(0, lease, msg, dlq, ackResult{}).lose().ack(0, lease, msg, completed, ackResult{}).lose()
			}
			if listed(offset) {
				final.letters, final.sum = append(final.letters, letter{offset: offset}), final.sum+deadLetterKey(0, 0, offset)
			}
		}
		c.add(0, final).check(t, name, 0)
	}
	f("ok: every third is a dead letter", func(offset int32) bool { return offset%3 == 0 })
	f("no: a message that nobody has acked is one", func(offset int32) bool { return offset%4 == 0 })
}

// check checks the calls as the history of a cluster. A name that begins with "ok" must be linearizable.
func (c *canary) check(t *testing.T, name string, takeover time.Duration) {
	t.Helper()
	cell := &Cell{ops: c.ops, began: time.Now().Add(-time.Minute)}
	for _, o := range c.ops {
		o.ended = o.ret
	}
	err := cell.CheckReplicated([]time.Time{cell.began.Add(takeover)})
	if (err == nil) != strings.HasPrefix(name, "ok") || errors.Is(err, ErrUndecided) {
		t.Errorf("%s: %v", name, err)
	}
}
