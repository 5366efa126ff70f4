package broker

import (
	"fmt"
	"slices"
	"testing"

	"queend"
	"queend/internal/store"
	"queend/segment"
)

// twins returns two ids whose hashes have the same upper half.
func twins() (a, b string) {
	seen := map[uint64]string{}
	for i := 0; a == ""; i++ {
		b = fmt.Sprint("id-", i)
		half := segment.Hash([]byte(b)) >> store.HashHalf
		a, seen[half] = seen[half], b
	}
	return a, b
}

func TestIDsThatShareHalfOfTheirHashAreToldApart(t *testing.T) {
	c := newClock()
	l := newTestPartition(t, openTest(t, testConfig(t.TempDir(), c)), c, DefaultOptions())
	a, b := twins()
	l.push(1, a, b)
	l.push(1, slices.Repeat([]string{"other"}, 2*store.IDChunk)...) // too many to compare one by one
	l.flush()
	for i, txn := range []string{a, b} {
		if m := l.lookup(txn, 0, 0, l.p().End-1); !m.Found || m.Offset != queend.Offset(i) {
			t.Errorf("%s is at %+v, want offset %d", txn, m, i)
		}
	}
}
