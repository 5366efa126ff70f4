package delivery

import "testing"

func TestRecentIsBoundedAndKeepsWhatIsInUse(t *testing.T) {
	var r recent[int, int]
	*r.use(-1) = 7
	const n = 5*recentEntries + 1
	for i := range n {
		*r.use(i) = i
		r.use(-1)
	}
	if kept := len(r.newer) + len(r.older); kept > 2*recentEntries || r.get(0) != nil {
		t.Errorf("%d entries are kept", kept)
	}
	if r.get(n-recentEntries+1) == nil || *r.get(-1) != 7 {
		t.Error("a recent entry is gone")
	}
}
