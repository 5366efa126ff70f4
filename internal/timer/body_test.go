package timer

import (
	"syscall"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
)

func TestTheLossOfTheLeadHidesNoOtherReadError(t *testing.T) {
	assert.ErrorIs(t, firstFailure(engine.ErrRetired, syscall.EIO), syscall.EIO)
	assert.ErrorIs(t, firstFailure(syscall.EIO, engine.ErrRetired), syscall.EIO)
	assert.ErrorIs(t, firstFailure(engine.ErrRetired, nil), engine.ErrRetired)
	assert.NilError(t, firstFailure(nil, nil))
}
