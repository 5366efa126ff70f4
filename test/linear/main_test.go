package linear

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"queend/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(0, m.Run)) }

// duration returns the duration in the environment variable name, or usual.
func duration(t *testing.T, name string, usual time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return usual
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return d
}

// seed returns the seed in the environment variable name, or one taken from the clock. It logs
// the seed, which is needed to reproduce a run.
func seed(t *testing.T, name string) uint64 {
	t.Helper()
	n := uint64(time.Now().UnixNano())
	if text := os.Getenv(name); text != "" {
		var err error
		if n, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	t.Logf("%s=%d", name, n)
	return n
}

func random(seed uint64, stream int) *rand.Rand { return rand.New(rand.NewPCG(seed, uint64(stream))) }
