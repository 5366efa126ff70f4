package api

import "testing"

func isGranted(granted <-chan struct{}) bool {
	select {
	case <-granted:
		return true
	default:
		return false
	}
}

func TestABudgetServesItsLineInOrder(t *testing.T) {
	b := &budget{size: 10}
	first, second, third := &share{budget: b}, &share{budget: b}, &share{budget: b}
	a, c, d := first.resize(8), second.resize(5), third.resize(1)
	if !isGranted(a) || isGranted(c) || isGranted(d) {
		t.Fatal("only the first share fits, and the third must not pass the second")
	}
	second.release()
	if !isGranted(d) || b.held() != 9 {
		t.Fatalf("%d bytes are held after the second has left the line", b.held())
	}
	for _, s := range []*share{first, second, third, first, nil} {
		s.release()
	}
	if b.held() != 0 {
		t.Errorf("%d bytes are held by nobody", b.held())
	}
}

func TestSharesThatGrowNeverAllWaitForEachOther(t *testing.T) {
	b := &budget{size: 10, overdraft: true}
	first, second := &share{budget: b}, &share{budget: b}
	first.resize(5)
	second.resize(5)
	a, c := first.resize(7), second.resize(7)
	if !isGranted(a) || isGranted(c) {
		t.Fatal("one share may exceed the budget, and only one")
	}
	if !isGranted(first.resize(9)) {
		t.Fatal("the share with the overdraft waits behind the other")
	}
	first.release()
	if !isGranted(c) || b.held() != 7 {
		t.Errorf("%d bytes are held", b.held())
	}
}
