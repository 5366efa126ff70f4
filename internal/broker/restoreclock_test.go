package broker

import (
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/backup/timeline"
	"queend/internal/state"
)

func TestTheTimelineOfARestoreBeginsAtTheTimeOfItsClock(t *testing.T) {
	r := newCopiesRig(t, 1)
	m := r.shipped("last")
	r.later(state.Hour)
	_, res, err := r.tryRestore(t.Context(), m)
	r.must(err)
	owner, err := timeline.Timeline{Store: r.bucket, ID: res.Objects.Timeline}.Owner(t.Context())
	r.must(err)
	assert.Equal(t, owner.Began, time.UnixMicro(r.now).UTC())
}
