package index

import (
	"slices"
	"testing"

	"queend"
)

func TestACatalogCountsWhatIsUnusedOfAFile(t *testing.T) {
	var c Catalog
	f := c.Add(7)
	f.Bytes = 3000
	runs := Runs{{File: 7, First: 0, Last: 9, Bytes: 1000}, {File: 7, First: 10, Last: 19, PayloadFrom: 10, Bytes: 2000}}
	c.Reference(&runs[0], 0)
	c.Reference(&runs[1], 0)
	if c.Add(7) != f || c.LastFile != 7 || f.Runs != 2 || f.LiveBytes() != 3000 {
		t.Fatalf("with both runs in use: %+v", f)
	}
	c.Trim(runs, 0, 15) // all of the first run has expired, and half of the second
	if f.Dead != 1000+2000/2-15*24 || f.ExpiredIDs != 5*24 {
		t.Errorf("%+v, want one and a half runs dead without their ids", f)
	}
	c.Trim(runs, 15, 20)
	if f.Dead != 3000-20*24 || f.ExpiredIDs != 0 {
		t.Errorf("%d bytes are dead, want both runs without their ids", f.Dead)
	}
	if c.Unreference(&runs[0], 20); f.LiveBytes() != 10*24 {
		t.Errorf("%d bytes are live, want the ids of the second run", f.LiveBytes())
	}
	if c.Unreference(&runs[1], 20); f.Runs != 0 || f.Dead != 3000 {
		t.Errorf("without runs: %+v", f)
	}
}

func TestAPartlyExpiredRunIsCountedOnce(t *testing.T) {
	var c Catalog
	f, run := c.Add(7), Run{File: 7, Last: 9, Bytes: 1000}
	c.Reference(&run, 5)
	if c.Unreference(&run, 5); f.Dead != 1000 || f.ExpiredIDs != 0 {
		t.Errorf("without the run: %+v", f)
	}
}

func TestARetiredFileIsDeletableOnceSyncedAndUnpinned(t *testing.T) {
	var p Pins
	want := func(synced queend.LSN, ids ...queend.FileID) {
		t.Helper()
		if got := p.TakeDeletable(synced); !slices.Equal(got, ids) {
			t.Fatalf("synced through %d: %v are deletable, want %v", synced, got, ids)
		}
	}
	p.Pin(1)
	p.Pin(1)
	p.Retire(1, 5)
	p.Retire(2, 6)
	want(5)
	want(6, 2)
	p.Unpin(1)
	want(6)
	p.Unpin(1)
	want(6, 1)
	if p.IsRetired(1) || p.Pinned() != 0 {
		t.Error("a deleted file is still known")
	}
}
