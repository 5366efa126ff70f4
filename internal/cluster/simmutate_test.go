package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

// apply returns the changed files by their paths.
func (m simMutant) apply(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, e := range m.edits {
		if files[e.file] == "" {
			text, err := os.ReadFile(e.file)
			assert.NilError(t, err)
			files[e.file] = string(text)
		}
		assert.Check(t, strings.Count(files[e.file], e.old) == 1, "update the mutant %q: %s must contain %q once", m.name, e.file, e.old)
		files[e.file] = strings.Replace(files[e.file], e.old, e.new, 1)
	}
	return files
}

func TestMutantsStillMatchTheCode(t *testing.T) {
	for _, m := range simMutants {
		m.apply(t)
	}
}

// build returns the test program of this package with the mutant's changes.
func (m simMutant) build(t *testing.T) string {
	dir, replace := t.TempDir(), map[string]string{}
	for file, text := range m.apply(t) {
		path, err := filepath.Abs(file)
		assert.NilError(t, err)
		replace[path] = filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		assert.NilError(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutant.test")
	assert.NilError(t, os.WriteFile(overlay, mustMarshal(map[string]any{"Replace": replace}), 0o600))
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program).CombinedOutput()
	assert.NilError(t, err, "the mutant does not compile:\n%s", out)
	return program
}

// simCatch matches the failure of a check. Nothing else counts, such as a test that hangs.
var simCatch = regexp.MustCompile(`--- FAIL: (\S+) .*\n.*(violation at .*)`)

func TestEveryMutantIsCaught(t *testing.T) {
	if os.Getenv("SIM_MUTANTS") == "" {
		t.Skip("it compiles the package once for each mutant: run make cluster-mutants")
	}
	for _, m := range simMutants {
		t.Run(m.name, func(t *testing.T) {
			program := m.build(t)
			if !simCaught(t, program, "^TestScripted") && !simCaught(t, program, "^TestSimulatedFaults") {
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
