package api

import "testing"

func TestLoopsAndBudgetsFollowTheLimitsOfTheProcess(t *testing.T) {
	for processors, want := range map[int]int{2: 1, 8: 2, 64: 16} {
		if got := (&Config{Processors: processors}).loops(); got != want {
			t.Errorf("%d loops for %d processors, want %d", got, processors, want)
		}
	}
	s, err := New(Config{MemoryBytes: 256 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if b := s.core.Bodies; b.Large.Size != 16<<20 || b.Other.Size != 16<<20 || b.Items.Size != 32<<20 {
		t.Errorf("budgets of %d, %d and %d bytes", b.Large.Size, b.Other.Size, b.Items.Size)
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
