package job

import (
	"queend"
	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// visit passes the messages at some sorted addresses to see, until that returns false. It leaves out those that have
// been removed or offloaded, and keeps only one in memory. The caller does not hold the lock.
func (r *reader) visit(some []state.Address, see func(i int, m *segment.Message) bool) error {
	if r.ctx.Err() != nil {
		return engine.ErrReadDeadline
	}
	views, meter := r.viewsOf(some), store.Meter{Share: membudget.From(r.ctx)}
	defer func() {
		for _, view := range views {
			view.Release()
		}
	}()
	var read []segment.Message
	for i, at := range some {
		view := views[at.Partition]
		if view == nil {
			continue
		}
		if i == 0 || at != some[i-1] {
			var err error
			view.Meter = meter
			if read, err = view.ReadAt(at.Offset, 1); err != nil {
				return err
			}
			meter.Share.Add(-meter.Cost(read))
		}
		if len(read) > 0 && !read[0].Gone && !see(i, &read[0]) {
			break
		}
		if view.Left() == 0 {
			view.Bookmark.Release() // or each partition would keep a decoded block
		}
	}
	return nil
}

// viewsOf returns a view for each partition that has some of those messages on this node.
func (r *reader) viewsOf(some []state.Address) map[queend.PartitionID]*store.View {
	views := map[queend.PartitionID]*store.View{}
	r.svc.engine.Locked(func() {
		for rest := some; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Partition == rest[0].Partition {
				n++
			}
			first, last := rest[0], rest[n-1]
			rest = rest[n:]
			if p := r.State.Partitions.Peek(first.Partition); p != nil && last.Offset >= p.LocalStart() {
				from := max(first.Offset, p.LocalStart())
				views[p.ID] = r.svc.store.View(p, from, int64(last.Offset+1-from))
			}
		}
	})
	return views
}
