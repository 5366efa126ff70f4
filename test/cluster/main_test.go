package cluster

import (
	"log"
	"os"
	"strconv"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 3 && os.Args[1] == workerFlag {
		log.Fatalln("the worker has ended:", runWorkflowWorker(os.Args[2], os.Args[3:]))
	}
	os.Exit(harness.Run(0, m.Run))
}

// patience bounds waits that only expire when something is broken.
const patience = time.Minute

// tight are settings that make a small load trigger flushes, merges and checkpoints, and that serve the SQS API.
var tight = []string{
	"QUEEN_CHECKPOINT_S=1", "QUEEN_CHECKPOINT_MB=1", "QUEEN_TAIL_MB=1", "QUEEN_SEAL_AGE_S=1", "QUEEN_SEGMENT_BYTES=1048576",
	"QUEEN_SQS_ENABLED=true",
}

// setting returns the number in an environment variable, or usual.
func setting(t *testing.T, name string, usual int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	assert.Assert(t, err == nil && n >= 0, "%s must be a number, not %q", name, text)
	return n
}

// firstSeed returns SEED, or a seed taken from the clock, and logs it.
func firstSeed(t *testing.T) int {
	t.Helper()
	seed := setting(t, "SEED", int(time.Now().Unix()))
	t.Logf("SEED=%d", seed)
	return seed
}

// eventually reports whether a condition holds within a time limit.
func eventually(limit time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
