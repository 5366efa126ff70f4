package faultystore

import (
	"context"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
	"queend/test/storetest"
)

func TestContract(t *testing.T) {
	storetest.Run(t, func(*testing.T) objstore.Store { return New() })
}

func TestOnlyALostResponseLeavesAFailedWriteInEffect(t *testing.T) {
	for _, fault := range []Fault{FailBefore, FailAfter, CutBody} {
		s := New()
		s.SetHook(func(context.Context, Call) Fault { return fault })
		assert.ErrorIs(t, s.Create(t.Context(), "a", nil), ErrInjected)
		assert.Equal(t, s.Object("a") != nil, fault == FailAfter)
	}
}

func TestAFlippedBitChangesNeitherTheObjectNorAClone(t *testing.T) {
	s := New()
	s.Set("a", []byte("000"))
	s.SetHook(func(context.Context, Call) Fault { return FlipBit })
	data, err := s.GetRange(t.Context(), "a", 0, 3)
	assert.NilError(t, err)
	assert.Equal(t, string(data), "010")
	clone := s.Clone()
	s.Damage("a")
	assert.Equal(t, string(s.Object("a"))+string(clone.Object("a")), "010000")
}
