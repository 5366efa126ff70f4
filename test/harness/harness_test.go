package harness

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) { os.Exit(Run(0, m.Run)) }

// errorRecorder collects errors instead of failing the test.
type errorRecorder struct {
	testing.TB
	errors string
}

func (r *errorRecorder) Error(args ...any) { r.errors += fmt.Sprint(args...) }

func TestRaceInAKilledChildFailsTheTest(t *testing.T) {
	if !raceEnabled() {
		t.Skip("needs -race; make test-all runs it")
	}
	program := filepath.Join(t.TempDir(), "racy")
	if err := build(program, "testdata/racy"); err != nil {
		t.Fatal(err)
	}
	var recorder errorRecorder
	t.Run("child", func(t *testing.T) {
		recorder.TB = t
		b := ForTest(&recorder)
		b.Program = program
		if err := b.Spawn(); err != nil {
			t.Fatal(err)
		}
		for !strings.Contains(b.Log(), "raced") {
			if b.Wait(10 * time.Millisecond) {
				t.Fatal("the child exited")
			}
		}
	})
	if !strings.Contains(recorder.errors, "data race in the broker") {
		t.Errorf("the test got the errors %q, want a race report", recorder.errors)
	}
}

func TestBrokerHasTheRaceDetectorIfTheTestsDo(t *testing.T) {
	path, err := Binary()
	if err != nil {
		t.Fatal(err)
	}
	if err := checkPrebuilt(path, true); (err == nil) != raceEnabled() {
		t.Errorf("tests with -race: %v; check of the broker: %v", raceEnabled(), err)
	}
}

func TestReservedPortIsFreeForTCPAndNotReservedTwice(t *testing.T) {
	seen := map[string]bool{}
	for range 100 {
		port := Port(t)
		if seen[port] {
			t.Fatalf("port %s was reserved twice", port)
		}
		seen[port] = true
	}
	l, err := net.Listen("tcp", "127.0.0.1:"+Port(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
