package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func TestAWorkerRunsWhatItsHandlerReturns(t *testing.T) {
	inBothLanguages(t, func(r *workerRig) {
		r.start(1, 600)
		for _, kind := range []string{"awaitable", "future", "nested", "generator", "asyncGenerator"} {
			r.push(kind)
			for _, outcome := range []string{"fail", "done"} { // the retry shows that the ack has waited for the rest
				r.next(kind) <- kind
				r.next("rest") <- outcome
			}
		}
		r.push("a1")
		r.next("a1") <- "function"
		r.next("a1") <- "data"
		r.finish()
	})
}

func TestTheNodeWorkerRunsOnlyTheApplicationInABundle(t *testing.T) {
	t.Parallel()
	harness.Node(t)
	const esbuild = "node_modules/.bin/esbuild"
	if _, err := os.Stat(esbuild); err != nil {
		t.Skip("esbuild is missing: run make examples/node_modules")
	}
	for format, name := range map[string]string{"esm": "worker.mjs", "cjs": "worker.cjs"} {
		bundle := filepath.Join(t.TempDir(), name)
		warnings, err := exec.CommandContext(t.Context(), esbuild, "node/worker_driver.mjs", "--bundle", "--platform=node",
			"--log-level=warning", "--format="+format, "--outfile="+bundle).CombinedOutput()
		assert.Assert(t, err == nil && len(warnings) == 0, "%v: %s", err, warnings)

		r := newWorkerRig(t, language{program: "node", driver: bundle})
		r.push("a1")
		r.start(1, 600)
		r.next("a1") <- "done"
		r.finish()
		_, groups, err := r.broker.Command("groups")
		assert.NilError(t, err)
		assert.Assert(t, strings.Contains(groups, queue) && !strings.Contains(groups, "printer"), groups)
	}
}
