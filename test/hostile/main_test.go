package hostile

import (
	"os"
	"testing"

	"queend/test/harness"
)

// parallelTests bounds how many tests run at once: most of them wait, and each
// has a broker of its own.
const parallelTests = 6

func TestMain(m *testing.M) { os.Exit(harness.Run(parallelTests, m.Run)) }
