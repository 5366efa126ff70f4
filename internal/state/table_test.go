package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

// randomKey draws from few keys, many of which are prefixes of others.
func randomKey(r *rand.Rand) Key {
	pick := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	return Key{queend.ID{byte(r.IntN(2))}, pick("\x00h", "a", "a.", "b"), pick("", "k", "\xff") + pick("", "k", "\x00", "\xff")}
}

func randomChange(r *rand.Rand, s *State) Event {
	switch k := randomKey(r); r.IntN(5) {
	case 0:
		return &RowGone{k}
	case 1:
		return &TimerGone{k}
	case 2:
		return &TimerSet{Timer{Key: k, Due: r.Int64N(5), RetryAt: r.Int64N(5), BodyBytes: 64, Body: Address{queend.PartitionID(r.IntN(3)), 1}}}
	case 3:
		return &SwitchesSet{Switches{NoFiring: r.IntN(2) == 0}}
	default:
		return &RowSet{Row{Key: k, Version: s.LastVersion + 1, Expires: Never - r.Int64N(2), Value: fmt.Sprint(r.Int())}}
	}
}

// describeTables returns the rows and timers with all that is derived from them.
func describeTables(s *State) string {
	return fmt.Sprint(slices.Collect(s.Rows.From(Key{})), slices.Collect(s.Timers.From(Key{})), timersOf(s.FirstTimers()),
		timersOf(s.TimersByFiring(QueueKey{Name: "a"})),
		s.Rows.Bytes, s.ExpiringRows, s.TimerBodies, s.LastVersion, s.Switches)
}

func TestAChainOfCheckpointsHoldsTheTablesAsTheyWereAtTheLastCut(t *testing.T) {
	for seed := range uint64(20) {
		r, s := rand.New(rand.NewPCG(seed, 0)), New()
		change := func() {
			for range r.IntN(12) {
				applyEvents(s, randomChange(r, s))
			}
		}
		checkChains(t, seed, s, r, change, describeTables)
	}
}

func TestAViewFindsPrefixesAndSpacesAsAListDoes(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 0)), New()
	for range 300 {
		applyEvents(s, randomChange(r, s))
		prefix, after := randomKey(r), randomKey(r).Name
		var matches, later []Row
		var size int64
		spaces := map[string]bool{}
		for row := range s.Rows.From(Key{}) {
			if size += row.Size(); row.Tenant == prefix.Tenant && row.Space[0] != 0 {
				spaces[row.Space] = true
			}
			if row.Tenant == prefix.Tenant && row.Space == prefix.Space && strings.HasPrefix(row.Name, prefix.Name) {
				if matches = append(matches, row); after == "" || row.Name > after {
					later = append(later, row)
				}
			}
		}
		frozen := s.Rows.Frozen()
		assert.Equal(t, s.Rows.Bytes, size)
		applyEvents(s, randomChange(r, s))
		assert.Equal(t, frozen.Count(prefix), len(matches))
		assert.DeepEqual(t, slices.Collect(frozen.WithPrefix(prefix, after)), later)
		assert.DeepEqual(t, slices.Collect(frozen.Spaces(prefix.Tenant)), slices.Sorted(maps.Keys(spaces)))
	}
}

// The length of a packed key has 16 bits.
func TestAKeyThatIsTooLongFindsNothing(t *testing.T) {
	s := New()
	k := Key{Space: "s", Name: "k"}
	applyEvents(s, &RowSet{Row{Key: k}})
	k.Name += strings.Repeat("x", 1<<16)
	_, found := s.Rows.Get(k)
	assert.Assert(t, !found && s.Rows.Count(k) == 0)
}
