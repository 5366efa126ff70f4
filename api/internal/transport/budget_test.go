package transport

import "testing"

func isGranted(granted <-chan struct{}) bool {
	select {
	case <-granted:
		return true
	default:
		return false
	}
}

func TestABudgetGrantsRequestsInOrder(t *testing.T) {
	b := &budget{Size: 10}
	first, second, third := &Share{Budget: b}, &Share{Budget: b}, &Share{Budget: b}
	a, c, d := first.Resize(8), second.Resize(5), third.Resize(1)
	if !isGranted(a) || isGranted(c) || isGranted(d) {
		t.Fatal("only the first share fits, and the third must not pass the second")
	}
	second.Release()
	if !isGranted(d) || b.held() != 9 {
		t.Fatalf("%d bytes are held after the second has left the line", b.held())
	}
	for _, s := range []*Share{first, second, third, first, nil} {
		s.Release()
	}
	if b.held() != 0 {
		t.Errorf("%d bytes are still held after every release", b.held())
	}
}

func TestSharesThatGrowNeverAllWaitForEachOther(t *testing.T) {
	b := &budget{Size: 10, overdraft: true}
	first, second := &Share{Budget: b}, &Share{Budget: b}
	first.Resize(5)
	second.Resize(5)
	a, c := first.Resize(7), second.Resize(7)
	if !isGranted(a) || isGranted(c) {
		t.Fatal("one share may exceed the budget, and only one")
	}
	if !isGranted(first.Resize(9)) {
		t.Fatal("the share with the overdraft waits behind the other")
	}
	first.Release()
	if !isGranted(c) || b.held() != 7 {
		t.Errorf("%d bytes are held", b.held())
	}
}
