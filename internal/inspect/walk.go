package inspect

import (
	"cmp"
	"context"
	"runtime"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// maxUnsure is how many partitions one walk reads from disk to be sure of their lag and state. Few
// need that: those on which a group starts at a time in the past and has not popped yet, and those
// whose delayed messages are on disk already. Any further ones are estimated.
const maxUnsure = 256

// walk passes the standing of a group on each partition whose name has a prefix to visit, which
// runs under the lock and must not keep its argument. It returns how many partitions it has read.
// Unless addSums is nil, it may pass the sums of the finished partitions there instead.
func (svc *Service) walk(
	ctx context.Context, g *state.Group, prefix string, addSums func(*state.GroupSums),
	visit func(s *standing, now int64),
) (reads int, err error) {
	var s standing
	var unsure []queend.PartitionID
	var now int64 // read once per hold of the lock, because the clock costs as much as judging a partition
	useSums := func() bool {
		usable := addSums != nil && g.Queue.SumsCover(g)
		if usable {
			addSums(&g.Finished)
		}
		return usable
	}
	err = svc.scanner.Busy(ctx, g.Queue, useSums, func(_ *store.IDLookup, p *state.Partition) bool {
		if !strings.HasPrefix(p.Name, prefix) {
			return true
		}
		if now == 0 {
			now = svc.engine.Now()
		}
		if svc.judge(&s, nil, g, p, now, now) || len(unsure) == maxUnsure {
			visit(&s, now)
		} else {
			unsure = append(unsure, p.ID)
		}
		return true
	}, func() error {
		now = 0
		runtime.Gosched() // a request that waits for the lock gets it before the next hold
		return nil
	})
	for i := 0; i < len(unsure) && err == nil; i++ {
		err = svc.examine(engine.TaskOf(ctx), g, unsure[i], nil, visit)
	}
	return len(unsure), err
}

// skipFinished is the addSums of a walk that needs nothing of finished partitions.
func skipFinished(*state.GroupSums) {}

// examine passes the exact standing of a group on a partition to visit, under the lock, unless the
// partition has been deleted. If heads is not nil, it has the head message by then. If the
// disk turns out to be damaged, visit gets a standing that says so. It reads no object, so the position
// and the age of an offloaded head are estimates (OS27).
func (svc *Service) examine(
	job engine.TaskKind, g *state.Group, id queend.PartitionID, heads *headReader, visit func(s *standing, now int64),
) error {
	lookup := svc.store.NewLocalLookup().For(job)
	defer lookup.Release()
	var s standing
	var began int64
	damaged := false
	return svc.engine.PlanFor(job, func() bool {
		p := svc.state.Partitions.Peek(id)
		if p == nil {
			return true
		}
		now := svc.engine.Now()
		began = cmp.Or(began, now)
		ready := svc.judge(&s, lookup, g, p, now, began) && svc.readOldest(&s, lookup)
		if ready && heads != nil {
			ready = heads.read(&s)
		}
		if !ready && !damaged {
			return false
		}
		if s.damaged = s.damaged || damaged; s.damaged && s.state != Leased {
			s.state, s.until = Damaged, 0
		}
		visit(&s, now)
		return true
	}, func() error {
		err := lookup.Load()
		if err == nil && heads != nil {
			err = heads.messages.Load()
		}
		if damaged = store.IsDamage(err); damaged {
			return nil
		}
		return err
	})
}

// pacer lets a loop under the lock release it now and then.
type pacer struct {
	svc   *Service
	now   int64 // as of the beginning of the current hold
	spent int
}

// step counts n more items as examined. The state may have changed when it returns.
func (p *pacer) step(n int) {
	if p.spent += n; p.spent >= store.ScanStep {
		p.svc.engine.Unlocked(runtime.Gosched)
		p.spent, p.now = 0, p.svc.engine.Now()
	}
}
