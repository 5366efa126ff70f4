package erase

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func FuzzARowIsRefusedOrMatchesAsItsRedactorDoes(f *testing.F) {
	for kind := byPrefix; kind <= byPool; kind++ {
		x := erasure{QueueKey: state.QueueKey{Name: "q"}, kind: kind, text: "acme/~", removedAt: 7}
		f.Add(x.encode(), "acme/~p3")
		f.Add(x.encode(), "acme/")
	}
	f.Fuzz(func(t *testing.T, value, partition string) {
		x, err := decodeErasure(state.Row{Key: rowOf(5), Value: value})
		if err != nil || x.removedAt <= 0 {
			return
		}
		again, err := decodeErasure(state.Row{Key: rowOf(5), Value: x.encode()})
		assert.NilError(t, err)
		assert.Equal(t, again, x)
		var m matcher
		m.add(&x)
		assert.Equal(t, m.erasedUntil(partition) != 0, x.matches(partition))
	})
}

func TestTheBytesOfARowNeverChange(t *testing.T) {
	x := erasure{QueueKey: state.QueueKey{Name: "q"}, kind: byName, text: "p", removedAt: 7}
	x.Tenant = state.DefaultTenant
	assert.Equal(t, x.encode(), "\x01"+string(state.DefaultTenant[:])+"\x01q\x02\x01p\x0e")
}
