// Package upgrade tests upgrades from the released programs, which make upgrades builds from git.
// It knows every program only through HTTP and the commands, and compares what a broker has with what
// its clients were told.
//
// A load (load_test.go) runs while programs are stopped, killed and exchanged. Samples (samples_test.go)
// are the state that a load does not leave behind, such as a lease or a half-used retry budget: one
// program stores them, and another must continue from them.
package upgrade

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(4, m.Run)) }

// patience expires only when something is broken.
const patience = 60 * time.Second

// current is the value of harness.Broker.Program for the program of this source tree.
const current = ""

var settings = []string{"QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32), "DEFAULT_SUBSCRIPTION_MODE=all"}

type release struct {
	version, commit string
	format          int // the latest data format that it knows
}

// The first data formats with some features.
const (
	keyedFormat   = 4 // keys, locks, timers and streams
	spreadFormat  = 5 // spread queues
	outcomeFormat = 6 // the outcomes of jobs
)

var (
	release1 = release{version: "0.1.0", commit: "9fb4cdf", format: 1}
	release2 = release{version: "0.2.0", commit: "68b3f63", format: 4}
	release3 = release{version: "0.3.0", commit: "79253ef9", format: 5}
	release4 = release{version: "0.4.0", commit: "af41173e", format: 6}
	releases = []release{release1, release2, release3, release4}
)

func TestEveryReleasedProgramIsKnown(t *testing.T) {
	built, err := filepath.Glob(release{commit: "*"}.program(t))
	assert.NilError(t, err)
	for _, program := range built {
		assert.Check(t, slices.ContainsFunc(releases, func(r release) bool { return r.program(t) == program }), "no test starts %s", program)
	}
	assert.Equal(t, len(built), len(releases))
}

func (r release) program(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("QUEEND_RELEASED")
	if dir == "" {
		t.Skip("the released programs are missing: run make upgrades")
	}
	return filepath.Join(dir, "queend-"+r.commit)
}

// await also gives up when another goroutine has failed the test.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	harness.Await(t, patience, 10*time.Millisecond, what, holds)
}

// run checks the exit code of a command, and that its output contains a text.
func run(t *testing.T, b *harness.Broker, wantCode int, want string, args ...string) {
	t.Helper()
	code, output, err := b.Command(args...)
	assert.NilError(t, err)
	if code != wantCode || !strings.Contains(output, want) {
		t.Fatalf("queend %v: want exit code %d and %q, got %d and\n%s", args, wantCode, want, code, output)
	}
}

func stop(t *testing.T, b *harness.Broker) {
	t.Helper()
	b.Stop()
	assert.Assert(t, b.State().Success(), "the broker has ended with %v", b.State())
}

// verify checks the directory of a stopped broker with the current program, which it leaves selected.
func verify(t *testing.T, b *harness.Broker) {
	t.Helper()
	b.Program = current
	run(t, b, 0, "", "verify", b.Data)
}

// checkRefusal checks that a program does not start on the directory of a stopped broker, and says why.
func checkRefusal(t *testing.T, b *harness.Broker, program, want string) {
	t.Helper()
	b.Program = program
	assert.NilError(t, b.Spawn())
	if !b.Wait(patience) || b.State().Success() || !strings.Contains(b.LogTail(1), want) {
		t.Fatalf("want a failure with %q, got\n%s", want, b.LogTail(5))
	}
}
