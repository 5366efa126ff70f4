package engine

import "testing"

func TestTheWriteBudgetLetsInFirstWhoCameFirst(t *testing.T) {
	over := int64(0)
	a := &Admission{budget: 100, over: func() int64 { return over }}
	in := func(w *admitted) bool {
		select {
		case <-w.in:
			return true
		default:
			return false
		}
	}
	check := func(what string, want string, all ...*admitted) {
		t.Helper()
		got := ""
		for _, w := range all {
			if in(w) {
				got += "y"
			} else {
				got += "n"
			}
		}
		if got != want {
			t.Fatalf("%s: %s, want %s", what, got, want)
		}
	}
	first, second, third := a.enter(60, false), a.enter(60, false), a.enter(10, false)
	check("a small one does not overtake", "ynn", first, second, third)
	a.leave(first)
	check("room for both", "yyy", first, second, third)
	big := a.enter(1000, false)
	small := a.enter(1, false)
	a.leave(second)
	check("too large while others are in", "nn", big, small)
	a.leave(third)
	check("the largest comes through alone", "yn", big, small)
	a.leave(big)
	check("then the next", "y", small)
	over = 100
	waits := a.enter(5, false)
	check("the tail takes the budget", "n", waits)
	over = 0
	a.Changed()
	check("a flush gives it back", "y", waits)
	waits, gone := a.enter(94, false), a.enter(50, false)
	a.leave(gone)
	a.leave(waits)
	over = 1
	waits, overdrawn := a.enter(100, false), a.enter(1000, true)
	check("the request with the overdraft waits for a flush", "nn", waits, overdrawn)
	over = 0
	a.Changed()
	check("but not for other requests", "ny", waits, overdrawn)
	a.leave(overdrawn)
	a.leave(waits)
	a.leave(small)
	if len(a.waiters) > 0 {
		t.Fatal("someone still waits")
	}
}
