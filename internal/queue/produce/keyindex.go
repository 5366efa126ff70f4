package produce

import (
	"hash/maphash"
	"slices"
	"strings"

	"queend/internal/engine"
	"queend/internal/state"
)

// keyIndex finds the rows that have the keys of a queue's sends. It is derived from those rows, and only selects
// candidates: the row decides. The state lock guards it.
type keyIndex struct {
	space       state.Key
	seed        maphash.Seed
	last        string // the name of the last row that build has read
	built       bool   // it has all rows, and each send adds its own
	generations []keyGeneration
}

// keyGeneration has the keys of some consecutive rows, so that they are all freed at once.
type keyGeneration struct {
	// versions maps the hash of a key to the version of its row. If a hash is taken, the next number stands for it.
	versions map[uint64]int64
	closes   int64 // when its first row expires; later rows go to the next generation
	expires  int64 // when its last row does
}

// indexStep is how many bytes of rows one hold of the lock adds to an index.
const indexStep = 256 << 10

// keyIndexOf returns the index of a queue, or nil if another call must go on building it.
func (svc *Service) keyIndexOf(q *state.Queue) *keyIndex {
	x := svc.keyIndexes[q.ID]
	if x == nil {
		x = &keyIndex{space: keySpace(q), seed: maphash.MakeSeed()}
		svc.keyIndexes[q.ID] = x
	}
	if x.built = x.built || x.buildStep(svc.state); !x.built {
		return nil
	}
	return x
}

// buildStep adds the next rows, and reports whether they were the last.
func (x *keyIndex) buildStep(s *state.State) bool {
	left := int64(indexStep)
	for row := range s.Rows.WithPrefix(x.space, x.last) {
		if left <= 0 {
			return false
		}
		x.add(&row)
		x.last, left = strings.Clone(row.Name), left-row.Size()
	}
	return true
}

func (x *keyIndex) add(row *state.Row) {
	if n := len(x.generations); n == 0 || row.Updated >= x.generations[n-1].closes {
		x.dropExpired(row.Updated)
		x.generations = append(x.generations, keyGeneration{versions: map[uint64]int64{}, closes: row.Expires})
	}
	g := &x.generations[len(x.generations)-1]
	g.expires = max(g.expires, row.Expires)
	for line := range strings.Lines(row.Value) {
		key, _, _ := strings.Cut(line, "\t")
		hash := maphash.String(x.seed, key)
		for g.versions[hash] != 0 {
			hash++
		}
		g.versions[hash] = row.Version
	}
}

// find returns the message that a live row has for a key.
func (x *keyIndex) find(s *state.State, key string, now int64) (sent Sent, found bool, err error) {
	first, name := maphash.String(x.seed, key), x.space
	for _, g := range x.generations {
		for hash := first; g.versions[hash] != 0; hash++ {
			name.Name = keyRowName(g.versions[hash])
			if row, stored := s.Rows.Get(name); stored && row.Live(now) {
				if sent, found, err = findKeyLine(row.Value, key); found {
					return sent, true, err
				}
			}
		}
	}
	return Sent{}, false, nil
}

func (x *keyIndex) dropExpired(now int64) {
	x.generations = slices.DeleteFunc(x.generations, func(g keyGeneration) bool { return g.expires <= now })
}

// DropExpiredKeys frees the memory of the indexes whose rows have expired.
func (svc *Service) DropExpiredKeys() {
	svc.engine.LockedFor(engine.TaskSweep, func() {
		now := svc.engine.Now()
		for id, x := range svc.keyIndexes {
			if x.dropExpired(now); len(x.generations) == 0 {
				delete(svc.keyIndexes, id)
			}
		}
	})
}
