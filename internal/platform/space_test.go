package platform

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestRootMayUseTheReserveAndADiskWithoutASizeIsUnknown(t *testing.T) {
	f := func(s space, root bool, want int64, wantKnown bool) {
		t.Helper()
		free, known := s.usable(root)
		assert.Assert(t, known == wantKnown && (!known || free == want), "%d %v", free, known)
	}
	f(space{size: 100, free: 8, available: 3}, false, 3, true)
	f(space{size: 100, free: 8, available: 3}, true, 8, true)
	f(space{size: 100, available: 3}, true, 3, true)
	f(space{size: 100}, true, 0, true)
	f(space{available: 3}, false, 0, false)
}
