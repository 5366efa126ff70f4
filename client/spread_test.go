package client

import "testing"

func TestResultsNameThePartitionsThatASpreadQueueChose(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"spreadPartitions": 10_000})
	pushed, err := r.direct.Push(t.Context(), []Item{{Queue: "q", TransactionID: "a", Payload: []byte("1")}})
	r.ok(err)
	r.equal(pushed[0].Partition, "~2955")
	done, err := r.direct.Transact(t.Context(), nil, []Item{{Queue: "q", TransactionID: "abc", Payload: []byte("2")}})
	r.ok(err)
	r.equal(done[0].Partition, "~2249")
}

func TestPerPartitionLimitsAPop(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 a3")
	messages, err := r.direct.Pop(t.Context(), Pop{Queue: "q", PerPartition: 2})
	r.ok(err)
	r.equal(len(messages), 2)
}
