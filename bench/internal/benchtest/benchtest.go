// Package benchtest provides the broker binary for the tests of this module.
package benchtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Binary is the path of the broker. Run sets it.
var Binary string

// Run runs the tests with the broker that QUEEND_BINARY names, or with one that it builds.
// This module does not import test/harness, because it would inherit the broker's dependencies.
func Run(m *testing.M) int {
	if Binary = os.Getenv("QUEEND_BINARY"); Binary != "" {
		return m.Run()
	}
	tmp, err := os.MkdirTemp("", "queend-bench-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		return 1
	}
	defer os.RemoveAll(tmp) //nolint:errcheck // a leftover temporary file does not affect the result
	Binary = filepath.Join(tmp, "queend")
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench: finding the module:", err)
		return 1
	}
	cmd := exec.Command("go", "build", "-pgo=off", "-o", Binary, "./cmd/queend")
	cmd.Dir = filepath.Join(filepath.Dir(string(goMod)), "..")
	if text, err := cmd.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "bench: building cmd/queend: %v\n%s", err, text)
		return 1
	}
	return m.Run()
}
