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
		cell := &Cell{ops: c.ops, began: time.Now().Add(-time.Minute)}
		for _, o := range c.ops {
			o.ended = o.ret
		}
		err := cell.CheckReplicated([]time.Time{cell.began.Add(takeover)})
		if (err == nil) != strings.HasPrefix(name, "ok") || errors.Is(err, ErrUndecided) {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("ok: a lease ends late across an election", two().pop(late, 0, 0, 0), after)
	f("no: a lease ends late without one", two().pop(late, 0, 0, 0), before)
	f("no: a lease ends early across an election", two().pop(2*after, 2, 0, 2, 1, 2), after)
	f("no: a lease that was over is revived", two().extend(late, 1, 0).extend(late, 1, 1), 2*time.Second)
	f("ok: a lost push takes effect much later", one().lose().pop(late, 0, 0, 0).pop(late, 1, 0, 1, 1), before)
	f("no: a lost push is seen and then gone", one().lose().add(soon, op{kind: opRead, log: number("", 1)}).add(soon, op{kind: opRead}), after)
	f("ok: a pop is repeated across an election", one().pop(soon, 0, 0, 0), inFirstPop)
	f("no: a pop is empty without one", one().pop(soon, 0, 0, 0), after)
}
