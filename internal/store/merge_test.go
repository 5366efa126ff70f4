package store

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/index"
	"queend/internal/engine"
)

func TestMergesWaitForRoom(t *testing.T) {
	r := newStoreRig(t)
	for i := range MergeFan {
		r.push("q", 100, fmt.Sprint(i))
		r.mustFlush()
	}
	r.setDiskFull(true)
	r.must(r.Merger.RunIfDue())
	assert.Equal(t, len(r.state.Catalog.Files), MergeFan)
	r.setDiskFull(false)
	r.must(r.Merger.RunIfDue())
	assert.Equal(t, len(r.state.Catalog.Files), 1)
}

func TestAMergeTakesAtMostHalfOfTheSpace(t *testing.T) {
	r := newStoreRig(t)
	f := func(files []index.File, space engine.DiskSpace, want ...queend.FileID) {
		t.Helper()
		r.state.Catalog = index.Catalog{}
		for i, file := range files {
			file.ID, file.Runs = queend.FileID(i+1), 1
			*r.state.Catalog.Add(file.ID) = file
		}
		assert.DeepEqual(t, r.Merger.chooseMerge(space), want)
	}
	tier := make([]index.File, MergeFan)
	for i := range tier {
		tier[i] = index.File{Bytes: 100, Raw: 100}
	}
	f(tier, engine.DiskSpace{Free: 9000, Room: 1600}, 1, 2, 3, 4, 5, 6, 7, 8)
	f(tier, engine.DiskSpace{Free: 9000, Room: 600}, 1, 2, 3)
	f(tier, engine.DiskSpace{Free: 9000, Room: 399})

	dead := []index.File{{Bytes: 1000, Dead: 500}, {Bytes: 1000, Dead: 900}, {Bytes: 1000, Dead: 1000}}
	f(dead, engine.DiskSpace{Free: 1200, Room: -50}, 1, 2, 3)
	f(dead, engine.DiskSpace{Free: 200, Room: -50}, 2, 3)
	f(dead[:2], engine.DiskSpace{Free: 199, Room: -50})

	// Expired ids make a file due, but need space, because the merge may have to keep them.
	expired := []index.File{{Bytes: 1000, Dead: 300, ExpiredIDs: 200}}
	f(expired, engine.DiskSpace{Free: 1400}, 1)
	f(expired, engine.DiskSpace{Free: 1399})
}
