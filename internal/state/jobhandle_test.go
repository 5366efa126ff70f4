package state

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func TestTheLayoutOfAHandle(t *testing.T) {
	f := func(number queend.PartitionID, off queend.Offset, want string) {
		t.Helper()
		p := Partition{ID: number, UUID: queend.ID{6: 0x70, 14: 0xfe, 15: 0xfd}}
		handle := p.JobHandle(off, nil)
		assert.Equal(t, handle.String(), want)
		at, is := SplitHandle(handle)
		assert.Equal(t, is, handle != p.UUID)
		if is {
			assert.Equal(t, at, Address{number, off})
		}
	}
	f(0x11223344, 0xa1a2a3a4a5a6, "a1a2a3a4-a5a6-8e11-bd22-334451d8e999")
	f(0x11223344, 1<<48, "00000000-0000-7000-0000-00000000fefd")
	f(0xa111223344, 0xa2a3a4a5a6, "a1a2a3a4-a5a6-5e11-bd22-334451d8e999")
	f(1<<32, 0, "01000000-0000-5e00-bd00-000051d8e999")
	f(1<<32, 1<<40, "00000000-0000-7000-0000-00000000fefd")
	f(maxPartitionID, 1<<40-1, "ffffffff-ffff-5eff-bdff-ffff51d8e999")
}
