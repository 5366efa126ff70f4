package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// overlay returns the file that makes the go command compile the mutant's changes.
func (m simMutant) overlay(t *testing.T) (string, error) {
	var edits []harness.Edit
	for _, e := range m.edits {
		edits = append(edits, harness.Edit{File: filepath.Join("internal/cluster", e.file), Old: e.old, New: e.new})
	}
	return harness.Overlay(t.TempDir(), edits)
}

func TestMutantsStillMatchTheCode(t *testing.T) {
	for _, m := range simMutants {
		_, err := m.overlay(t)
		assert.Check(t, err, m.name)
	}
}

// build returns the test program of this package with the mutant's changes.
func (m simMutant) build(t *testing.T) string {
	overlay, err := m.overlay(t)
	assert.NilError(t, err)
	program := filepath.Join(t.TempDir(), "mutant.test")
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program).CombinedOutput()
	assert.NilError(t, err, "the mutant does not compile:\n%s", out)
	return program
}

// simCatch matches the failure of a check. Nothing else counts, such as a test that hangs.
var simCatch = regexp.MustCompile(`--- FAIL: (\S+) .*\n.*(violation at .*)`)

func TestEveryMutantIsCaught(t *testing.T) {
	if os.Getenv("SIM_MUTANTS") == "" {
		t.Skip("it compiles the package once for each mutant: run make test SUITE=cluster-mutants")
	}
	for _, m := range simMutants {
		t.Run(m.name, func(t *testing.T) {
			program := m.build(t)
			rule, _, _ := strings.Cut(m.name, " ")
			quickestFirst := []string{
				"^TestScripted.*" + rule, "^TestScripted", "^TestSimulatedFaultsOf", "^TestSimulatedFaultsBreak",
			}
			if !slices.ContainsFunc(quickestFirst, func(tests string) bool { return simCaught(t, program, tests) }) {
				t.Error("no scripted case and no seed has noticed")
			}
		})
	}
}

// simCaught runs tests of a mutant, and reports whether a check has failed.
func simCaught(t *testing.T, program, tests string) bool {
	cmd := exec.Command(program, "-test.run", tests, "-test.failfast", "-test.timeout", "10m")
	cmd.Env = append(os.Environ(), "SIM_SEED=", "SIM_SEEDS=")
	out, err := cmd.CombinedOutput()
	catch := simCatch.FindSubmatch(out)
	if catch != nil {
		t.Logf("caught by %s: %s", catch[1], catch[2])
	} else if err != nil {
		t.Logf("%s has failed without a violation: %v\n%s", tests, err, out)
	}
	return catch != nil
}
