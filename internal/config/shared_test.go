package config

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cluster"
	"queend/internal/cluster/peer"
)

func TestMembersCompareWhatTheirSettingsMean(t *testing.T) {
	shared := func(environ string) cluster.Settings {
		c, err := Parse(strings.Fields(environ))
		assert.NilError(t, err)
		return c.shared()
	}
	f := func(a, b string, same bool) {
		t.Helper()
		assert.Equal(t, maps.Equal(shared(a), shared(b)), same)
	}
	f("", "PORT=1 QUEEN_BIND_ADDR=::1 QUEEN_DATA_DIR=x QUEEN_RAFT_LISTEN=a:1 LOG_LEVEL=debug", true)
	f("", "JWT_ENABLED=off QUEEN_CONSOLE=true QUEEN_TAIL_MB=64 DEFAULT_SUBSCRIPTION_MODE=new-only", true)
	f("QUEEN_CONSOLE=0 DEFAULT_TIMEOUT=5", "QUEEN_CONSOLE=No DEFAULT_TIMEOUT=5.0", true)
	f("JWT_SECRET=s JWT_AUDIENCE=a,b", "JWT_SECRET=s JWT_AUDIENCE=b,a", true)
	f("JWT_SECRET=a,b", "JWT_SECRET=b,a", false)
	f("JWT_SECRET=a", "JWT_SECRET=a JWT_ENABLED=true", true)
	f("JWT_SECRET=a", "JWT_SECRET=a JWT_ENABLED=false", false)
	f("JWT_SECRET=a", "JWT_SECRET=a JWT_SKIP_PATHS=/status", false)
	f("", "QUEEN_WHERE_MAX_CONDITIONS=17", false)
	f("", "QUEEN_WHERE_MAX_IN=65", false)
	f("QUEEN_EPHEMERAL_RATE=7", "QUEEN_EPHEMERAL_BURST=7", false)
	f("QUEEN_EPHEMERAL_RATE=7 QUEEN_EPHEMERAL_LEASE_S=1", "QUEEN_EPHEMERAL_RATE=7 QUEEN_EPHEMERAL_LEASE_S=2", false)
	f("QUEEN_MAX_BODY_BYTES=1000", "QUEEN_MAX_BODY_BYTES=1001", false)
}

func TestAllSharedSettingsFitIntoAReport(t *testing.T) {
	all := cluster.Settings{}
	for _, s := range Settings() {
		if s.isShared() {
			all[s.sharedName()] = math.MaxUint32
		}
	}
	text, err := json.Marshal(all)
	assert.NilError(t, err)
	assert.Assert(t, len(text) < peer.MaxReport*2/3, len(text))
}

func TestMembersCompareTheLimitThatTheirMemoryPutsOnTheKeyValueStore(t *testing.T) {
	c, err := Parse(nil)
	assert.NilError(t, err)
	assert.NilError(t, c.fitMemory(256*mebi))
	assert.DeepEqual(t, slices.Collect(maps.Keys(c.shared())), []string{"QUEEN_KV_MAX_MB"})
}
