package client

import "testing"

func TestPerPartitionLimitsAPop(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 a3")
	messages, err := r.direct.Pop(t.Context(), Pop{Queue: "q", PerPartition: 2})
	r.ok(err)
	r.equal(len(messages), 2)
}
