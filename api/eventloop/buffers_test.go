package eventloop

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestABurstOfLargeResponsesLeavesLittleMemoryInThePool(t *testing.T) {
	var pool bufferPool
	for range 2 { // the second round finds the room that the first has given back
		for range maxPooledBuffers {
			pool.put(make([]byte, 0, maxPooledBytes))
		}
		for range maxPooledBuffers {
			pool.put(make([]byte, 0, usualBytes))
		}
		large, usual := 0, 0
		for range 2 * maxPooledBuffers {
			switch cap(pool.get()) {
			case maxPooledBytes:
				large++
			case usualBytes:
				usual++
			}
		}
		assert.Equal(t, large, 4)
		assert.Equal(t, usual, maxPooledBuffers-large)
	}
}
