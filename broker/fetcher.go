package broker

import (
	"cmp"
	"slices"

	"queend"
	"queend/segment"
)

// messageLoader brings whole messages to a plan, as the finder brings ids: the plan
// asks under the lock, what is not in memory is read outside of it, and the
// plan runs again. A message never changes, so what was read stays right; only
// its removal is looked at anew.
type messageLoader struct {
	store *storage
	want  []address
	have  map[address]int   // index in kept; -1: it was looked for and is gone
	kept  []segment.Message // apart, because a map allocates each value of this size

	scratch []segment.Message // that stretches are read into

	budget int64 // load stops once so many bytes are loaded; 0: it never does
	loaded int64 // bytes in have
}

func (s *storage) newLoader() *messageLoader {
	return &messageLoader{store: s}
}

// get returns the message at off with its payload as stored. found is false
// when retention removed it; ready is false when it must be loaded first. The
// caller holds the lock.
func (l *messageLoader) get(p *partition, off queend.Offset) (m segment.Message, found, ready bool) {
	if off < p.start || off >= p.end {
		return m, false, true
	}
	if p.inTail(off) {
		return p.tail.message(off), true, true
	}
	at := address{p.id, off}
	i, ready := l.have[at]
	if !ready {
		l.want = append(l.want, at)
		return m, false, false
	}
	if i < 0 {
		return m, false, true
	}
	return l.kept[i], !l.kept[i].Gone, true
}

// has reports whether the message at off has been loaded.
func (l *messageLoader) has(p *partition, off queend.Offset) bool {
	_, ok := l.have[address{p.id, off}]
	return ok
}

// reset drops what was read, to bound the memory of a long command.
func (l *messageLoader) reset() {
	clear(l.have)
	clear(l.kept)
	l.want, l.kept, l.loaded = l.want[:0], l.kept[:0], 0
}

// full reports whether load would read nothing more before forget.
func (l *messageLoader) full() bool { return l.budget > 0 && l.loaded >= l.budget }

// loadRange is a stretch of wanted messages and the view it is read through.
type loadRange struct {
	address
	count int64
	v     *view
}

// load reads what was asked for since the last load. The caller does not hold
// the lock.
func (l *messageLoader) load() error {
	if len(l.want) == 0 {
		return nil
	}
	fetches := l.ranges()
	l.want = l.want[:0]
	defer func() {
		for i := range fetches {
			if fetches[i].v != nil {
				fetches[i].v.release()
			}
		}
	}()
	l.store.locked(func() {
		for i := range fetches {
			if p := l.store.state.partitions.get(fetches[i].partition); p != nil {
				fetches[i].v = l.store.viewSpan(p, fetches[i].offset, fetches[i].count)
			}
		}
	})
	for i := 0; i < len(fetches) && !l.full(); i++ {
		if err := l.read(&fetches[i]); err != nil {
			return err
		}
	}
	return nil
}

// ranges joins neighbours that are wanted.
func (l *messageLoader) ranges() []loadRange {
	slices.SortFunc(l.want, address.compare)
	var all []loadRange
	for _, at := range slices.Compact(l.want) {
		if n := len(all); n > 0 && all[n-1].partition == at.partition && all[n-1].offset+queend.Offset(all[n-1].count) == at.offset {
			all[n-1].count++
			continue
		}
		all = append(all, loadRange{address: at, count: 1})
	}
	return all
}

// read takes in a stretch. A view stops at its byte limit after at least one
// message; what it left out is asked for again. What it passed over, or all
// of it when it gave nothing, is not kept any more.
func (l *messageLoader) read(s *loadRange) error {
	var messages []segment.Message
	if s.v != nil {
		var err error
		if messages, err = s.v.readInto(l.scratch, cmp.Or(l.budget, l.store.cfg.PopMaxBytes)); err != nil {
			return err
		}
		l.scratch = messages
	}
	if l.have == nil {
		l.have = map[address]int{}
	}
	end := s.offset + queend.Offset(s.count)
	if n := len(messages); n > 0 {
		end = min(end, messages[n-1].Offset+1)
	}
	for off := s.offset; off < end; off++ {
		l.have[address{s.partition, off}] = -1
	}
	for _, m := range messages {
		l.have[address{s.partition, m.Offset}] = len(l.kept)
		l.kept = append(l.kept, m)
		l.loaded += int64(len(m.Payload) + len(m.Headers) + len(m.TxnID))
	}
	return nil
}

// pending reports whether something was asked for that load has to read.
func (l *messageLoader) pending() bool { return len(l.want) > 0 }
