package consume

import (
	"errors"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/store"
	"queend/segment"
)

// A pop must not let local messages wait behind offloaded ones while the bucket is in trouble (OS26). So it waits only
// briefly for a partition at first, and then moves it to the end of the ready queue. It waits longer when it comes to
// that partition again, because it has nothing else to deliver then. If that fails too, the partition counts as
// unreadable, as a damaged one does.

// maxPopFetches is how many uncached chunks a pop reads before it returns a shorter batch.
const maxPopFetches = 4

// coldReads is what a pop remembers of its reads from the bucket.
type coldReads struct {
	patience  store.Patience
	postponed map[queend.PartitionID]bool // partitions that it has moved to the end
	failed    bool                        // a read has failed, so it gives no other partition a second chance
}

// isTroubled reports whether the pop has left messages behind because of the bucket.
func (rd *popReader) isTroubled() bool {
	if rd.cold == nil {
		return false
	}
	return rd.cold.failed || len(rd.cold.postponed) > 0
}

func (r *coldReads) mayPostpone() bool {
	exhausted := r.failed || len(r.postponed) >= MaxExamined
	return r.patience.HasMessages || !exhausted
}

// patienceFor returns the patience for a read on behalf of a candidate with offloaded messages.
func (rd *popReader) patienceFor(c *candidate, hasRead bool) *store.Patience {
	if rd.cold == nil {
		rd.cold = &coldReads{postponed: map[queend.PartitionID]bool{}}
		rd.cold.patience = store.Patience{Context: rd.pop.ctx, MaxFetches: maxPopFetches}
	}
	patience := &rd.cold.patience
	hasMessages := func(other *candidate) bool { return len(other.msgs)+len(other.read.loaded) > 0 }
	patience.HasMessages = hasRead || slices.ContainsFunc(rd.pop.picker.picked, hasMessages)
	secondChance := rd.cold.postponed[c.partition.ID] && !patience.HasMessages && !rd.cold.failed
	patience.Hurried = !rd.req.Pinned && !secondChance
	return patience
}

// loadLookups loads what the candidates need besides their messages. A failure of the bucket affects only the cold ones.
func (rd *popReader) loadLookups() error {
	first := slices.IndexFunc(rd.pop.picker.picked, func(c *candidate) bool { return c.cold })
	if first >= 0 {
		rd.lookup.Patience = rd.patienceFor(rd.pop.picker.picked[first], false)
	}
	err := rd.lookup.Load()
	if first < 0 || rd.req.Pinned || !store.IsBucketFailure(err) {
		return err
	}
	rd.lookup.Release()
	unaffected := func(c *candidate) bool { return !c.cold || c.postponed || c.damage != nil }
	waiting := slices.DeleteFunc(slices.Clone(rd.pop.picker.picked), unaffected)
	hasRead := func(c *candidate) bool { return c.read.view != nil || len(c.msgs) > 0 }
	if likely := slices.DeleteFunc(slices.Clone(waiting), hasRead); len(likely) > 0 && errors.Is(err, store.ErrUnavailable) {
		waiting = likely // the others rarely need a lookup again
	}
	for i, c := range waiting {
		if len(waiting) == 1 || errors.Is(err, store.ErrUnavailable) {
			rd.putAside(c, err)
		} else if i > 0 { // the lost object may be that of any, so the first tries again alone
			c.read.loaded, c.postponed = []segment.Message{}, true
		}
	}
	return nil
}

// outage is the error of a partition that pops leave out because the bucket has failed.
type outage struct {
	error
	triedAgainBy int64
}

func (o outage) Unwrap() error { return o.error }

// cause returns what a pop reports for the error of a partition.
func cause(err error) error {
	if errors.Is(err, store.ErrUnavailable) {
		return store.ErrUnavailable
	}
	return err
}

// isOver reports whether err is an outage that has ended. The partition may have had no claim since for other reasons.
func (p *popPlan) isOver(err error) bool {
	o, is := errors.AsType[outage](err)
	return is && p.svc.engine.Now() >= o.triedAgainBy && !p.svc.engine.Tasks.Failing(engine.TaskObjectRead)
}

// putAside gives up a candidate that could not be read, so that the other partitions are still served.
func (rd *popReader) putAside(c *candidate, err error) {
	c.read.loaded = []segment.Message{}
	switch r := rd.cold; {
	case r == nil || !errors.Is(err, store.ErrUnavailable):
		c.damage = err
	case errors.Is(err, store.ErrNotFetched) && r.mayPostpone():
		c.postponed, r.postponed[c.partition.ID] = true, true
	default:
		c.damage, r.failed = err, true
	}
}
