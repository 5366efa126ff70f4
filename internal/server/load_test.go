package server

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
	"queend/internal/cluster"
)

var secret = strings.Repeat("ab", 32)

// onWrite calls a function for each line of a log.
type onWrite func()

func (f onWrite) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func TestAMemberWaitsForItsDirectoryAndItsSecret(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	file := filepath.Join(t.TempDir(), "secret")
	mount := onWrite(func() {
		_, _, err := cluster.Join(dir, "127.0.0.1:7402", "127.0.0.1:7401")
		assert.NilError(t, err)
		assert.NilError(t, os.WriteFile(file, []byte(secret), 0o600))
	})
	for _, setting := range []string{"QUEEN_RAFT_TOKEN=" + secret, "QUEEN_RAFT_TOKEN_FILE=" + file} {
		c, code := loadWithin(t.Context(), time.Minute, []string{setting}, dir, mount)
		assert.Equal(t, code, exit.OK)
		m, err := c.Member()
		assert.Assert(t, m != nil, err)
		assert.NilError(t, os.Remove(file))
	}
}

func TestSystemdRestartsOnlyAfterWhatMayMendItself(t *testing.T) {
	member, empty := t.TempDir(), filepath.Join(t.TempDir(), "empty")
	_, _, err := cluster.Join(member, "127.0.0.1:7402", "127.0.0.1:7401")
	assert.NilError(t, err)
	assert.NilError(t, os.WriteFile(empty, nil, 0o600))
	f := func(dir, environ string, want int) {
		t.Helper()
		_, code := loadWithin(t.Context(), 0, strings.Fields(environ+" NOTIFY_SOCKET=@unused"), dir, io.Discard)
		assert.Equal(t, code, want)
		_, code = loadWithin(t.Context(), 0, strings.Fields(environ), dir, io.Discard)
		assert.Equal(t, code, exit.Usage)
	}
	f(t.TempDir(), "QUEEN_RAFT_TOKEN="+secret, exit.Failure)
	f(t.TempDir(), "QUEEN_ENCRYPTION_KEY_FILE=/nonexistent", exit.Failure)
	f(t.TempDir(), "JWT_SECRET_FILE="+empty, exit.Failure)
	f(member, "QUEEN_RAFT_TOKEN_FILE=/nonexistent", exit.Failure)
	f(member, "QUEEN_RAFT_TLS_CERT=/nonexistent QUEEN_RAFT_TLS_KEY=/nonexistent QUEEN_RAFT_TLS_CA=/nonexistent", exit.Failure)
	f(member, "QUEEN_FSYNC=sometimes", exit.Usage)
}
