package upgrade

import (
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// node is a single node, on which a released program was started first.
type node struct {
	*harness.Broker
	release
	t *testing.T
	c *client
	// end stops or kills the broker.
	end func()
}

// forEachRelease runs a test for each release, once with SIGTERM and once with SIGKILL.
func forEachRelease(t *testing.T, test func(*testing.T, *node)) {
	t.Parallel()
	for _, r := range releases {
		for _, ending := range []string{"stopped", "killed"} {
			t.Run(r.version+"/"+ending, func(t *testing.T) {
				t.Parallel()
				// Only a stop flushes messages to segment files, because no checkpoint becomes due.
				n := &node{Broker: harness.ForTest(t, settings...), release: r, t: t}
				n.KeepPort, n.Defaults = true, []string{"QUEEN_CHECKPOINT_S=3600"}
				n.start(r.program(t))
				n.c, n.end = newClient(t, n.Broker), n.Kill
				if ending == "stopped" {
					n.end = func() { stop(t, n.Broker) }
				}
				test(t, n)
			})
		}
	}
}

func (n *node) start(program string) {
	n.t.Helper()
	n.Program = program
	assert.NilError(n.t, n.Start())
}

// switchTo ends the broker, verifies its directory, and starts a program on it.
func (n *node) switchTo(program string) {
	n.t.Helper()
	n.end()
	verify(n.t, n.Broker)
	n.start(program)
}

func (n *node) segments() []string {
	files, err := filepath.Glob(filepath.Join(n.Data, "segments", "*.seg"))
	assert.NilError(n.t, err)
	return files
}

func TestADirectoryOfAReleaseOpensWhole(t *testing.T) {
	forEachRelease(t, func(t *testing.T, n *node) {
		old, l := n.Program, newLoad(n.c, n.release)
		checkFlushed := storeSamples(n.c, "flushed", n.release)
		l.during(func() {
			stop(t, n.Broker)
			n.start(old)
		})
		flushed := n.segments()
		assert.Assert(t, len(flushed) > 0, "nothing is in segment files")
		checkLogged, checkLater := storeSamples(n.c, "logged", n.release), storeSamples(n.c, "later", n.release)
		l.during(func() {
			assert.DeepEqual(t, n.segments(), flushed) // so the rest is only in the log
			n.switchTo(current)
		})
		checkFlushed()
		checkLogged()
		l.check()

		checkNew := storeSamples(n.c, "new", release4)
		l.during(func() { n.switchTo(current) })
		checkLater()
		checkNew()
		l.check()
		stop(t, n.Broker)
		verify(t, n.Broker)
	})
}
