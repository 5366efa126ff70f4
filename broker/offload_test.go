package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/core/state"
)

func TestOffloadedMessagesLeaveTheDiskAndAreStillDelivered(t *testing.T) {
	r := newOffloadRig(t)
	r.push("a", "b", "c")
	before := messageLines(r.inventory())
	r.offload()
	r.work(state.Hour)
	assert.Equal(t, len(r.coldKeys()), 1)
	assert.Equal(t, r.segmentBytes(), int64(0))
	r.reopen()
	assert.DeepEqual(t, messageLines(r.inventory()), before)

	r.push("d")
	r.flushed()
	r.push("e")
	r.said(r.pop(2).want("a b").ack("b=completed"), "ok")
	r.reopen() // forgets the ids of the batch
	batch := r.pop(10).want("c d e")
	r.reopen()
	batch.ack("c=completed")
	assert.Equal(t, r.cursor(state.QueueMode), queend.Offset(2))
}
