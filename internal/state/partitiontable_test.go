package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// numbers lists what the table has, in the order of all.
func (t *PartitionTable) numbers() (ids []queend.PartitionID) {
	for p := range t.All() {
		ids = append(ids, p.ID)
	}
	return ids
}

func (t *PartitionTable) putNew(id queend.PartitionID, name string) *Partition {
	p := &Partition{ID: id, Name: name}
	t.put(p)
	return p
}

func (t *PartitionTable) deleteID(id queend.PartitionID) {
	if p := t.Get(id); p != nil {
		t.delete(p)
	}
}

func TestPagesThatShareAPlaceInTheCacheAreToldApart(t *testing.T) {
	table := &New().Partitions
	ids := []queend.PartitionID{cachedPages*PageSize + 1, 1, 2*cachedPages*PageSize + 1}
	for _, id := range ids {
		table.putNew(id, "")
	}
	for _, id := range ids {
		found := table.Get(id).ID
		table.deleteID(id)
		if found != id || table.page(id-1) != nil {
			t.Errorf("partition %d was found as %d, or its page has stayed", id, found)
		}
	}
}

func TestPartitionTableIsLikeAMap(t *testing.T) {
	table := &New().Partitions
	model := map[queend.PartitionID]string{}
	rnd := rand.New(rand.NewPCG(1, 2))
	for last := queend.PartitionID(0); last < 2000; {
		if rnd.IntN(5) < 3 {
			last++
			name := strings.Repeat("n", rnd.IntN(300)) + fmt.Sprint(last)
			if p := table.putNew(last, name); p != table.Get(last) || p.Name != name {
				t.Fatalf("partition %d is not where it was put", last)
			}
			model[last] = name
		} else {
			id := queend.PartitionID(rnd.Int64N(int64(last) + 2))
			table.deleteID(id)
			delete(model, id)
		}
		id := queend.PartitionID(rnd.Int64N(int64(last) + 2))
		p := table.Get(id)
		if name, has := model[id]; has != (p != nil) || has && (p.ID != id || p.Name != name) || table.Len() != len(model) {
			t.Fatalf("partition %d: %+v, %d in all", id, p, table.Len())
		}
	}
	ids := table.numbers()
	if len(ids) != len(model) || !slices.IsSorted(ids) {
		t.Errorf("%d of %d partitions, in order: %v", len(ids), len(model), slices.IsSorted(ids))
	}
	for id := range model {
		table.deleteID(id)
	}
	if len(table.pages) != 0 || table.Len() != 0 || table.numbers() != nil {
		t.Errorf("%d pages of none", len(table.pages))
	}
}

// Who walks gives up the lock between two partitions.
func TestPartitionTableMayChangeUnderAWalk(t *testing.T) {
	table := &New().Partitions
	const n = 5 * PageSize
	for id := queend.PartitionID(1); id <= n; id++ {
		table.putNew(id, "")
	}
	rnd := rand.New(rand.NewPCG(3, 4))
	met, gone := map[queend.PartitionID]int{}, map[queend.PartitionID]bool{}
	last := queend.PartitionID(n)
	for p := range table.All() {
		if met[p.ID]++; gone[p.ID] {
			t.Errorf("partition %d was met after it went", p.ID)
		}
		for range 3 {
			id := queend.PartitionID(1 + rnd.Int64N(n))
			table.deleteID(id)
			gone[id] = true
		}
		if last++; last < 2*n {
			table.putNew(last, "")
		}
	}
	for id := queend.PartitionID(1); id <= n; id++ {
		if met[id] > 1 || met[id] == 0 && !gone[id] {
			t.Errorf("partition %d was met %d times", id, met[id])
		}
	}
}

// A pop that is answering may still look at a partition that went.
func TestAPartitionThatWentStaysAsItWas(t *testing.T) {
	table := &New().Partitions
	p := table.putNew(7, "seven")
	table.deleteID(7)
	table.putNew(8, "eight")
	if p.ID != 7 || p.Name != "seven" || table.Get(7) != nil {
		t.Errorf("%+v", p)
	}
}

func TestAPartitionFitsIntoFourCacheLines(t *testing.T) {
	if size := unsafe.Sizeof(Partition{}); size > 256 {
		t.Errorf("a partition takes %d bytes", size)
	}
}

// The row of a group is found among those of any number of groups.
func TestRowsAreByGroup(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		var all CursorList
		model := map[queend.GroupID]*Cursor{}
		for range rnd.IntN(12) {
			cur := &Cursor{Group: queend.GroupID(rnd.IntN(8))}
			all.put(cur)
			model[cur.Group] = cur
		}
		var groups []queend.GroupID
		for cur := range all.All() {
			groups = append(groups, cur.Group)
		}
		if len(groups) != len(model) || !slices.IsSorted(groups) {
			t.Fatalf("groups %v of %v", groups, model)
		}
		for g := range queend.GroupID(8) {
			if all.Find(g) != model[g] {
				t.Fatalf("group %d: %p, want %p", g, all.Find(g), model[g])
			}
		}
	}
}

func TestNumbersThatThePartitionIndexCannotHoldAreDamage(t *testing.T) {
	for _, id := range []queend.PartitionID{0, maxPartitionID + 1} {
		var e codec.Encoder
		(&PartitionNew{ID: id, Queue: 1}).encode(&e)
		d := codec.Decoder{Buf: e.Buf[1:]}
		if new(PartitionNew).decode(&d); d.Err == nil {
			t.Errorf("partition %d was read", id)
		}
	}
}

func TestRunsArePlacedAsTheyAre(t *testing.T) {
	var p Partition
	for n := range 4 {
		for _, before := range []int{0, 1, 2, 3} {
			for _, count := range []int{before, n} {
				runs := make(index.Runs, count)
				for i := range runs {
					runs[i] = index.Run{File: queend.FileID(i + 1), First: queend.Offset(10 * i)}
				}
				p.setRuns(runs)
				if got := p.Runs(); !slices.Equal(got, runs) {
					t.Errorf("%d runs are %v", count, got)
				}
				for i := range p.Runs() {
					p.Runs()[i].Low = 5
				}
				for _, r := range p.Runs() {
					if r.Low != 5 {
						t.Errorf("of %d runs one did not change", count)
					}
				}
			}
		}
	}
}
