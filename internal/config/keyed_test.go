package config

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
)

func TestKeyedSettingsReachTheirFields(t *testing.T) {
	b := mustLoad(t, "QUEEN_KV_MAX_MB=1", "QUEEN_KV_MAX_OPS_PER_CALL=2", "QUEEN_KV_MAX_KEYS_PER_CALL=3", "QUEEN_KV_MAX_VALUE_BYTES=4",
		"QUEEN_KV_READ_RATE=5", "QUEEN_KV_READ_BURST=6", "QUEEN_KV_WRITE_RATE=7", "QUEEN_KV_WRITE_BURST=8",
		"QUEEN_KV_TXN_WRITE_RATE=9", "QUEEN_KV_TXN_WRITE_BURST=10", "QUEEN_TIMERS_MAX_HORIZON_S=11",
		"QUEEN_TIMERS_MAX_PAYLOAD_BYTES=12", "QUEEN_TIMERS_MAX_OPS_PER_CALL=13", "QUEEN_SWEEPER_MAX_ATTEMPTS=14").Broker
	assert.DeepEqual(t, []int64{b.KVMaxBytes, b.TimersHorizonSeconds, b.TimersMaxAttempts}, []int64{mebi, 11, 14})
	assert.DeepEqual(t, []int{b.KVMaxOps, b.KVMaxKeys, b.KVMaxValueBytes, b.TimersMaxPayloadBytes, b.TimersMaxOps}, []int{2, 3, 4, 12, 13})
	assert.DeepEqual(t, []engine.Rate{b.KVReadRate, b.KVWriteRate, b.KVTxnWriteRate},
		[]engine.Rate{{PerSecond: 5, Burst: 6}, {PerSecond: 7, Burst: 8}, {PerSecond: 9, Burst: 10}})
}

func TestTheBoundOfASettingIsAccepted(t *testing.T) {
	assert.Equal(t, mustLoad(t, "QUEEN_KV_MAX_KEYS_PER_CALL=4096").Broker.KVMaxKeys, 4096)
}

func TestTheKeyValueStoreFitsTheMemoryLimitUnlessItsSizeIsSet(t *testing.T) {
	for variable, want := range map[string]int64{"QUEEN_KV_MAX_MB=": 32 * mebi, "QUEEN_KV_MAX_MB=200": 200 * mebi} {
		c := mustLoad(t, variable)
		assert.NilError(t, c.fitMemory(256*mebi))
		assert.Equal(t, c.Broker.KVMaxBytes, want)
	}
}

func TestUnknownAPIDefaultsAreAnError(t *testing.T) {
	assert.Equal(t, mustLoad(t).Broker.APIDefaults, 1)
	assert.Equal(t, mustLoad(t, "QUEEN_API_DEFAULTS=2").Broker.APIDefaults, 2)
	_, err := Parse([]string{"QUEEN_API_DEFAULTS=2.x"})
	assert.Error(t, err, `QUEEN_API_DEFAULTS: "2.x" is not 1 or 2`)
}

func TestTheErrorOfABadNumberNamesItsRange(t *testing.T) {
	for variable, want := range map[string]string{
		"QUEEN_KV_MAX_MB=0":               `"0" is not a whole number of 1 or more`,
		"QUEEN_KV_MAX_MB=4398046511105":   "from 1 to 4398046511104",
		"QUEEN_KV_MAX_KEYS_PER_CALL=4097": "from 1 to 4096",
	} {
		_, err := Parse([]string{variable})
		assert.ErrorContains(t, err, want)
	}
}
