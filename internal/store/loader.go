package store

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/membudget"
	"queend/internal/state"
	"queend/segment"
)

// MessageLoader reads whole messages for a plan, in the same rounds as IDLookup. Messages are
// immutable, so a loaded one stays valid, and Get only checks again whether it has expired.
type MessageLoader struct {
	store *Store
	want  []state.Address
	have  map[state.Address]int // index in kept, or -1 if the message has expired
	kept  []segment.Message     // not in the map, which would allocate for each

	scratch []segment.Message // the buffer for reads
	charged int64             // to the request, since Reset
	given   int64             // the bytes that Get has returned since the last Load

	Patience *Patience // for offloaded messages
	Budget   int64     // Load stops at this many bytes; 0: no limit
	Loaded   int64     // bytes loaded since Reset
}

// NewLoader returns a loader for a request, whose patience must not be nil. Its context has the request's memory too.
func (s *Store) NewLoader(patience *Patience) *MessageLoader {
	return &MessageLoader{store: s, Patience: patience}
}

// Get returns the message at off, with its payload as stored. found is false if it has expired,
// and ready is false if Load must read it first. The caller holds the lock.
func (l *MessageLoader) Get(p *state.Partition, off queend.Offset) (m segment.Message, found, ready bool) {
	if off < p.Start || off >= p.End {
		return m, false, true
	}
	if p.InTail(off) {
		m = p.Tail.Message(off)
		l.given += textBytes(&m)
		return m, true, true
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
	l.given += textBytes(&l.kept[i])
	return l.kept[i], !l.kept[i].Gone, true
}

// Has reports whether the message at off has been loaded.
func (l *MessageLoader) Has(p *state.Partition, off queend.Offset) bool {
	_, ok := l.have[state.Address{Partition: p.ID, Offset: off}]
	return ok
}

// Reset drops the loaded messages, to bound the memory of a long request.
func (l *MessageLoader) Reset() {
	clear(l.have)
	clear(l.kept)
	clear(l.scratch)
	l.want, l.kept, l.Loaded = l.want[:0], l.kept[:0], 0
	l.meter().Share.Add(-l.charged)
	l.charged, l.given = 0, 0
}

func (l *MessageLoader) meter() Meter {
	return Meter{Share: membudget.From(l.Patience.Context)}
}

// ReserveCopies waits for the memory to decrypt and to encode the messages that a plan has got, as far as they fit
// into one response. The caller must not hold the lock.
func (l *MessageLoader) ReserveCopies() error {
	bytes := 2 * min(l.given, l.store.engine.Config.PopMaxBytes)
	if err := l.meter().Share.Take(bytes); err != nil {
		return err
	}
	l.charged += bytes
	return nil
}

// Full reports whether the budget is used up.
func (l *MessageLoader) Full() bool { return l.Budget > 0 && l.Loaded >= l.Budget }

// loadRange is a range of requested messages, and the view to read it through.
type loadRange struct {
	state.Address
	count int64
	v     *View
}

// Load reads the messages that Get has noted. The caller must not hold the lock.
func (l *MessageLoader) Load() error {
	l.given = 0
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
	l.store.engine.Locked(func() {
		for i := range fetches {
			if p := l.store.state.Partitions.Peek(fetches[i].Partition); p != nil {
				fetches[i].v = l.store.View(p, fetches[i].Offset, fetches[i].count)
				fetches[i].v.Patience, fetches[i].v.Meter = l.Patience, l.meter()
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

// LoadBoth loads for a plan that uses both a lookup and a loader.
func LoadBoth(lookup *IDLookup, messages *MessageLoader) error {
	if err := lookup.Load(); err != nil {
		return err
	}
	return messages.Load()
}

// ranges combines the requested offsets into ranges.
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

// read loads a range. A view stops at its byte limit, and the plan then requests the rest again.
// Messages that the view skipped have expired, and so have all if it returned none.
func (l *MessageLoader) read(s *loadRange) error {
	var messages []segment.Message
	if s.v != nil {
		var err error
		if messages, err = s.v.readInto(l.scratch, cmp.Or(l.Budget, l.store.engine.Config.PopMaxBytes)); err != nil {
			return err
		}
		s.v.Bookmark.Release() // or each range would keep a decoded block
		l.scratch, l.charged = messages, l.charged+s.v.Meter.Cost(messages)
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
