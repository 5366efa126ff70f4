package operator

import (
	"encoding/json"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
	"queend/test/harness"
)

func temporaryBroker(t *testing.T, env ...string) *exec.Cmd {
	program, err := harness.Binary()
	assert.NilError(t, err)
	cmd := exec.CommandContext(t.Context(), program, "serve", "-temporary")
	cmd.Env = env
	return cmd
}

func TestATemporaryBrokerAdvancesItsClockAndLeavesNothing(t *testing.T) {
	dir, port := t.TempDir(), harness.Port(t)
	cmd := temporaryBroker(t, "TMPDIR="+dir, "PORT="+port, "QUEEN_OBJECT_URL=off")
	assert.NilError(t, cmd.Start())
	c, err := client.Open(client.Config{URLs: []string{"http://127.0.0.1:" + port}})
	assert.NilError(t, err)
	var body []byte
	harness.Await(t, time.Minute, 10*time.Millisecond, "the clock advances", func() bool {
		body, err = c.Call(t.Context(), "POST", "/api/v1/test/clock", nil, map[string]int{"advanceMs": 3_600_000})
		return err == nil
	})
	var clock struct{ Now time.Time }
	assert.NilError(t, json.Unmarshal(body, &clock))
	assert.Equal(t, time.Until(clock.Now).Round(10*time.Minute), time.Hour)

	assert.NilError(t, cmd.Process.Signal(syscall.SIGTERM))
	assert.NilError(t, cmd.Wait())
	left, err := os.ReadDir(dir)
	assert.NilError(t, err)
	assert.Equal(t, len(left), 0)
}

func TestATemporaryBrokerRefusesRealData(t *testing.T) {
	for _, setting := range []string{
		"QUEEN_DATA_DIR=", "FILE_BUFFER_DIR=", "QUEEN_OBJECT_URL=file://", "QUEEN_RAFT_TOKEN=",
	} {
		said, err := temporaryBroker(t, setting+t.TempDir()).CombinedOutput()
		assert.ErrorContains(t, err, "exit status 2")
		assert.Assert(t, cmp.Contains(string(said), "it cannot have"))
	}
}
