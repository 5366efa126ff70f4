package objstore_test

import (
	"context"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
	"queend/test/faultystore"
)

func TestTheProbeNamesTheStepThatFails(t *testing.T) {
	f := func(op faultystore.Op, fault faultystore.Fault, want string) {
		t.Helper()
		s := faultystore.New()
		s.SetHook(func(_ context.Context, call faultystore.Call) faultystore.Fault {
			if call.Op == op {
				return fault
			}
			return faultystore.None
		})
		assert.ErrorContains(t, objstore.Probe(t.Context(), s, "t/probe"), want)
		assert.Equal(t, len(s.Keys()) > 0, op == faultystore.Delete)
	}
	f(faultystore.Create, faultystore.FailBefore, "s3:PutObject")
	f(faultystore.GetRange, faultystore.CutBody, "s3:GetObject")
	f(faultystore.GetRange, faultystore.FlipBit, "other bytes came back")
	f(faultystore.List, faultystore.FailBefore, "s3:ListBucket")
	f(faultystore.Delete, faultystore.FailBefore, "s3:DeleteObject")
}

// creating is a store with another Create.
type creating struct {
	objstore.Store
	create func(ctx context.Context, key string, data []byte) error
}

func (c creating) Create(ctx context.Context, key string, data []byte) error {
	return c.create(ctx, key, data)
}

func TestTheProbeNoticesAServerThatIgnoresConditions(t *testing.T) {
	s := faultystore.New()
	assert.ErrorContains(t, objstore.Probe(t.Context(), creating{s, s.Put}, "probe"), "ignores conditional writes")
	assert.Equal(t, len(s.Keys()), 0)
}

func TestTheProbeToleratesItsOwnFirstAttempt(t *testing.T) {
	s := faultystore.New()
	repeated := func(ctx context.Context, key string, data []byte) error {
		s.Set(key, data)
		return s.Create(ctx, key, data)
	}
	assert.NilError(t, objstore.Probe(t.Context(), creating{s, repeated}, "probe"))
}

func TestTheProbeNeedsToBeToldThatAKeyIsMissing(t *testing.T) {
	s := faultystore.New()
	s.SetHook(func(_ context.Context, call faultystore.Call) faultystore.Fault {
		if call.Op == faultystore.GetRange && s.Object(call.Key) == nil {
			return faultystore.FailBefore
		}
		return faultystore.None
	})
	assert.ErrorContains(t, objstore.Probe(t.Context(), s, "probe"), "looking for a missing object")
}

func TestTheProbeNamesAMissingBucketBehindADeniedWrite(t *testing.T) {
	deny := func(context.Context, string, []byte) error { return objstore.ErrDenied }
	assert.ErrorIs(t, objstore.Probe(t.Context(), creating{objstore.NewDir(t.TempDir()), deny}, "probe"), objstore.ErrDenied)
	assert.ErrorContains(t, objstore.Probe(t.Context(), creating{objstore.NewDir(t.TempDir() + "/missing"), deny}, "probe"), "must exist")
}
