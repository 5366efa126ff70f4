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
// been removed or offloaded, and keeps only a few in memory. The caller does not hold the lock.
func (r *reader) visit(some []state.Address, see func(i int, m *segment.Message) bool) error {
	if r.ctx.Err() != nil {
		return engine.ErrReadDeadline
	}
	meter := store.Meter{Share: membudget.From(r.ctx)}
	views := r.viewsOf(some, meter)
	defer func() {
		for _, view := range views {
			view.Release()
		}
	}()
	for i := 0; i < len(some); {
		partition := some[i].Partition
		read, err := readFirst(views[partition], some[i:])
		if err != nil {
			return err
		}
		if len(read) == 0 {
			i++
		}
		for k := range read {
			m := &read[k]
			for ; i < len(some) && some[i] == (state.Address{Partition: partition, Offset: m.Offset}); i++ {
				if !m.Gone && !see(i, m) {
					return nil
				}
			}
		}
		meter.Share.Add(-meter.Cost(read))
	}
	return nil
}

// bytesPerRead bounds the payloads that a visit has in memory, unless one is larger.
const bytesPerRead = 256 << 10

// readFirst reads the message at the first address, if the view has it, and perhaps those at the next ones that adjoin
// it. The view may be nil.
func readFirst(view *store.View, some []state.Address) (read []segment.Message, err error) {
	if view == nil {
		return nil, nil
	}
	first, end := some[0], some[0].Offset+1
	for _, at := range some {
		if at == (state.Address{Partition: first.Partition, Offset: end}) {
			end++
		} else if at.Partition != first.Partition || at.Offset > end {
			break
		}
	}
	if view.Next() == first.Offset {
		read, err = view.ReadUpTo(nil, int64(end-first.Offset), bytesPerRead)
	} else {
		read, err = view.ReadAt(first.Offset, 1)
	}
	if view.Left() == 0 {
		view.Bookmark.Release() // or each partition would keep a decoded block
	}
	return read, err
}

// viewsOf returns a view for each partition that has some of those messages on this node.
func (r *reader) viewsOf(some []state.Address, meter store.Meter) map[queend.PartitionID]*store.View {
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
				views[p.ID].Meter = meter
			}
		}
	})
	return views
}
