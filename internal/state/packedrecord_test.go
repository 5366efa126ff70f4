package state

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/index"
)

var extremeNumbers = []int64{0, 1, -1, 64, math.MaxInt32, math.MinInt32, math.MaxInt64, math.MinInt64, orderTime}

// fillExtremely sets all fields of a struct except the named ones. A new field is thus tested without being listed.
func fillExtremely(t *testing.T, r *rand.Rand, target any, except ...string) {
	all := reflect.ValueOf(target).Elem()
	for i := range all.NumField() {
		field, name, n := all.Field(i), all.Type().Field(i).Name, extremeNumbers[r.IntN(len(extremeNumbers))]
		if slices.Contains(except, name) {
			continue
		}
		field = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem() // it may be unexported
		switch {
		case field.CanInt():
			field.SetInt(n)
		case field.CanUint():
			field.SetUint(uint64(n))
		case field.Kind() == reflect.Bool:
			field.SetBool(n > 0)
		case field.Kind() == reflect.String:
			field.SetString(strings.Repeat("\x00\xff", int(byte(n))))
		case field.Type() == reflect.TypeFor[queend.ID]():
			for at := range field.Len() {
				field.Index(at).SetUint(r.Uint64() * uint64(n))
			}
		case field.Type() == reflect.TypeFor[OffsetRange]():
			fillExtremely(t, r, field.Addr().Interface())
		default:
			t.Fatalf("%T.%s must be transient, or join the record and this test", target, name)
		}
	}
}

func extremeRuns(t *testing.T, r *rand.Rand) index.Runs {
	runs := make(index.Runs, r.IntN(4))
	for i := range runs {
		fillExtremely(t, r, &runs[i])
		runs[i].File = max(runs[i].File, 1)
	}
	return runs
}

func extremePartition(t *testing.T, r *rand.Rand) *Partition {
	p := new(Partition)
	fillExtremely(t, r, p, "Queue", "Cursors", "Tail", "many", "cold", "one", "transient")
	p.Listed, p.Flushed, p.Oldest = true, p.End, max(p.Oldest, p.Created)
	p.Start = max(p.Start, 0)
	p.First = min(max(p.First, 0), p.Start)
	p.setRuns(extremeRuns(t, r))
	cold := extremeRuns(t, r)
	p.setCold(cold, bytesOf(cold))
	for range r.IntN(4) {
		cur := new(Cursor)
		fillExtremely(t, r, cur, "Inflight")
		cur.Group = max(cur.Group>>4, 1) // the encodings use 0 and the highest bits
		if cur.Settled.IsZero() {
			cur.SettledFrom, cur.SettledTo = 0, 0
		}
		if r.IntN(3) == 0 {
			cur.Committed, cur.Inflight = p.End-1, &Inflight{Retry: math.MaxInt64, NotBefore: 1}
		}
		p.Cursors.put(cur)
	}
	return p
}

func TestARecordHoldsEveryFieldThatIsNotTransient(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 2)), New()
	applyEvents(s, &QueueSet{ID: 1})
	var all []*Partition
	for id := range queend.PartitionID(20 * PageSize) {
		p := extremePartition(t, r)
		p.ID, p.Queue = id+1, s.Queues[1]
		assert.Assert(t, p.packable())
		s.Partitions.put(p)
		s.pack(s.Partitions.pageOf(p.ID))
		p.forgetCaches()
		p.isCopy = true
		all = append(all, p)
	}
	var reused partitionMemory
	for _, want := range all {
		for _, got := range []*Partition{s.Partitions.Peek(want.ID), s.Partitions.view(want.ID, &reused)} {
			assert.Assert(t, got != want && reflect.DeepEqual(got, want), "got\n%+v, want\n%+v", got, want)
		}
	}
	assert.NilError(t, s.Partitions.malformed)
}

func TestTheRecordOfAFinishedOrderIsSmall(t *testing.T) {
	s := finishedOrders(2 * PageSize)
	packAll(s)
	page := s.Partitions.page(PageSize)
	assert.Equal(t, page.packed, uint64(math.MaxUint64))
	assert.Equal(t, len(page.records.data)/PageSize, 76, "bytes, with the position and a name of 14")
}
