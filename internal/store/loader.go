package store

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

// MessageLoader brings whole messages to a plan, as the finder brings ids: the plan
// asks under the lock, what is not in memory is read outside of it, and the
// plan runs again. A message never changes, so what was read stays right; only
// its removal is looked at anew.
type MessageLoader struct {
	store *Store
	want  []state.Address
	have  map[state.Address]int // index in kept; -1: it was looked for and is gone
	kept  []segment.Message     // apart, because a map allocates each value of this size

	scratch []segment.Message // that stretches are read into

	Budget int64 // load stops once so many bytes are loaded; 0: it never does
	Loaded int64 // bytes in have
}

func (s *Store) NewLoader() *MessageLoader {
	return &MessageLoader{store: s}
}

// Get returns the message at off with its payload as stored. found is false
// when retention removed it; ready is false when it must be loaded first. The
// caller holds the lock.
func (l *MessageLoader) Get(p *state.Partition, off queend.Offset) (m segment.Message, found, ready bool) {
	if off < p.Start || off >= p.End {
		return m, false, true
	}
	if p.InTail(off) {
		return p.Tail.Message(off), true, true
	}
	at := state.Address{Partition: p.ID, Offset: off}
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

// Has reports whether the message at off has been loaded.
func (l *MessageLoader) Has(p *state.Partition, off queend.Offset) bool {
	_, ok := l.have[state.Address{Partition: p.ID, Offset: off}]
	return ok
}

// Reset drops what was read, to bound the memory of a long command.
func (l *MessageLoader) Reset() {
	clear(l.have)
	clear(l.kept)
	l.want, l.kept, l.Loaded = l.want[:0], l.kept[:0], 0
}

// Full reports whether load would read nothing more before forget.
func (l *MessageLoader) Full() bool { return l.Budget > 0 && l.Loaded >= l.Budget }

// loadRange is a stretch of wanted messages and the view it is read through.
type loadRange struct {
	state.Address
	count int64
	v     *View
}

// Load reads what was asked for since the last load. The caller does not hold
// the lock.
func (l *MessageLoader) Load() error {
	if len(l.want) == 0 {
		return nil
	}
	fetches := l.ranges()
	l.want = l.want[:0]
	defer func() {
		for i := range fetches {
			if fetches[i].v != nil {
				fetches[i].v.Release()
			}
		}
	}()
	l.store.Locked(func() {
		for i := range fetches {
			if p := l.store.State.Partitions.Get(fetches[i].Partition); p != nil {
				fetches[i].v = l.store.View(p, fetches[i].Offset, fetches[i].count)
			}
		}
	})
	for i := 0; i < len(fetches) && !l.Full(); i++ {
		if err := l.read(&fetches[i]); err != nil {
			return err
		}
	}
	return nil
}

// ranges joins neighbours that are wanted.
func (l *MessageLoader) ranges() []loadRange {
	slices.SortFunc(l.want, state.Address.Compare)
	var all []loadRange
	for _, at := range slices.Compact(l.want) {
		if n := len(all); n > 0 && all[n-1].Partition == at.Partition && all[n-1].Offset+queend.Offset(all[n-1].count) == at.Offset {
			all[n-1].count++
			continue
		}
		all = append(all, loadRange{Address: at, count: 1})
	}
	return all
}

// read takes in a stretch. A view stops at its byte limit after at least one
// message; what it left out is asked for again. What it passed over, or all
// of it when it gave nothing, is not kept any more.
func (l *MessageLoader) read(s *loadRange) error {
	var messages []segment.Message
	if s.v != nil {
		var err error
		if messages, err = s.v.readInto(l.scratch, cmp.Or(l.Budget, l.store.Config.PopMaxBytes)); err != nil {
			return err
		}
		l.scratch = messages
	}
	if l.have == nil {
		l.have = map[state.Address]int{}
	}
	end := s.Offset + queend.Offset(s.count)
	if n := len(messages); n > 0 {
		end = min(end, messages[n-1].Offset+1)
	}
	for off := s.Offset; off < end; off++ {
		l.have[state.Address{Partition: s.Partition, Offset: off}] = -1
	}
	for _, m := range messages {
		l.have[state.Address{Partition: s.Partition, Offset: m.Offset}] = len(l.kept)
		l.kept = append(l.kept, m)
		l.Loaded += int64(len(m.Payload) + len(m.Headers) + len(m.TxnID))
	}
	return nil
}

// Pending reports whether something was asked for that load has to read.
func (l *MessageLoader) Pending() bool { return len(l.want) > 0 }
