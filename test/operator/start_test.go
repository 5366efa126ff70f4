package operator

import (
	"bufio"
	"context"
	"io"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

func TestSIGTERMEndsAMemberThatWaitsAtItsStart(t *testing.T) {
	t.Parallel()
	program, err := harness.Binary()
	assert.NilError(t, err)
	holder, err := net.Listen("tcp", "127.0.0.1:0")
	assert.NilError(t, err)
	defer holder.Close() //nolint:errcheck // the test is over
	member := t.TempDir()
	assert.NilError(t, exec.Command(program, "cluster", "init", "-data", member, "-advertise", holder.Addr().String()).Run())

	for dir, waiting := range map[string]string{t.TempDir(): "in case a mount is late", member: "waiting for its own address"} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, "-data", dir)
		cmd.Env = []string{"PORT=0", "QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_RAFT_TOKEN=" + strings.Repeat("ab", 32)}
		log, err := cmd.StderrPipe()
		assert.NilError(t, err)
		assert.NilError(t, cmd.Start())
		for lines := bufio.NewScanner(log); !strings.Contains(lines.Text(), waiting); {
			assert.Assert(t, lines.Scan(), "it has not said %q", waiting)
		}
		began := time.Now()
		assert.NilError(t, cmd.Process.Signal(syscall.SIGTERM))
		rest, err := io.ReadAll(log)
		assert.NilError(t, err)
		assert.NilError(t, cmd.Wait(), string(rest))
		assert.Assert(t, time.Since(began) < 5*time.Second && !strings.Contains(string(rest), "ERROR"), string(rest))
	}
}
