package config

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
)

func TestEphemeralSettingsReachTheirFields(t *testing.T) {
	const p = "QUEEN_EPHEMERAL_"
	c := mustLoad(t, p+"MAX_QUEUES=2", p+"QUEUE_MAX_BYTES=3", p+"QUEUE_MAX_LENGTH=4", p+"LEASE_S=5", p+"RETRY_LIMIT=6",
		p+"POP_MAX_BYTES=7", p+"RATE=8", p+"BURST=9", p+"IMPLICIT_IDLE_S=0")
	assert.NilError(t, c.fitMemory(256*mebi))
	assert.DeepEqual(t, c.Broker.Ephemeral, engine.EphemeralConfig{
		MaxBytes: 32 * mebi, MaxQueues: 2, QueueMaxBytes: 3, QueueMaxLength: 4, LeaseSeconds: 5, RetryLimit: 6, PopMaxBytes: 7,
		Rate: engine.Rate{PerSecond: 8, Burst: 9}, ImplicitIdleSeconds: -1, ImplicitTTLSeconds: 600,
	})
}
