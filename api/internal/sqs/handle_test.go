package sqs

import (
	"bytes"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/consume"
)

var receipt = consume.Receipt{Partition: queend.ID{1}, Lease: queend.ID{2}, Offset: 3}

func TestAHandleIsRefusedAfterAnyChange(t *testing.T) {
	handle := handlesOf("q").append(nil, receipt)
	got, ok := handlesOf("q").parse(handle)
	assert.Assert(t, ok && got == receipt)
	_, ok = handlesOf("r").parse(handle)
	assert.Assert(t, !ok)
	for i := range handle {
		damaged := bytes.Clone(handle)
		damaged[i] ^= 1
		_, ok = handlesOf("q").parse(damaged)
		assert.Assert(t, !ok, "%s", damaged)
	}
}

// FuzzHandle checks that a receipt has only one handle.
func FuzzHandle(f *testing.F) {
	f.Add("q", handlesOf("q").append(nil, receipt))
	f.Add("", bytes.Repeat([]byte("\n"), handleLength))
	f.Fuzz(func(t *testing.T, queue string, handle []byte) {
		if r, ok := handlesOf(queue).parse(handle); ok {
			assert.DeepEqual(t, handlesOf(queue).append(nil, r), handle)
		}
	})
}
