package log

import (
	"errors"
	"sync"
	"testing"

	"queend"
)

func TestEndTurnCommitsRecordsOfAllGoroutines(t *testing.T) {
	d := newDisk(t)
	l, _ := d.open(t)
	for range 100 {
		l.BeginCommitBatch()
		mine := l.Append(record(l.Last() + 1))
		others := l.Append(record(mine + 1)) // as another goroutine would
		if l.Durable() >= mine {
			t.Fatal("the committer was woken during a commit batch")
		}
		must(t, l.EndTurn())
		if l.Durable() < others {
			t.Fatalf("LSN %d is durable, %d was appended", l.Durable(), others)
		}
	}
	if s := l.Stats(); s.Groups != 100 {
		t.Errorf("%d groups", s.Groups)
	}
}

func TestTurnsAndWaitersTogetherLoseNoWake(t *testing.T) {
	d := newDisk(t)
	d.c.Sync = SyncNever
	l, _ := d.open(t)
	var wg sync.WaitGroup
	for n := range 8 {
		wg.Go(func() {
			for range 500 {
				if n < 3 {
					l.BeginCommitBatch()
					lsn := l.Append(nil)
					if err := l.EndTurn(); err != nil || l.Durable() < lsn {
						t.Errorf("LSN %d, durable %d: %v", lsn, l.Durable(), err)
					}
					continue
				}
				if err := l.Wait(t.Context(), l.Append(nil)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func TestATurnEndsWithTheFailureOfItsCommit(t *testing.T) {
	d := newDisk(t)
	told := make(chan error, 2)
	d.c.OnFail = func(err error) { told <- err }
	l, _ := d.open(t)
	broken := errors.New("broken")
	l.BeginCommitBatch()
	l.files.hook = func(string, string) error { return broken }
	lsn := l.Append(record(1))
	if err := l.EndTurn(); !errors.Is(err, broken) {
		t.Fatalf("ended with %v", err)
	}
	if err := <-told; !errors.Is(err, broken) {
		t.Fatalf("OnFail was told %v", err)
	}
	if err := l.Wait(t.Context(), lsn); !errors.Is(err, broken) {
		t.Fatalf("Wait: %v", err)
	}
	if err := l.Close(); !errors.Is(err, broken) || l.Durable() != queend.LSN(0) {
		t.Fatalf("Close: %v", err)
	}
}
