package cluster

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// The HTTP server closes its sending side after an early refusal, and looks at the socket for a hang-up.
func TestAForwardedConnectionCanBeHalfClosedAndShowsItsSocket(t *testing.T) {
	c := startCluster(t, nil)
	leader, _ := c.leader()
	dialed, err := c.follower().DialLeader(t.Context(), Route{Leader: leader.Status().Self, Address: leader.address})
	assert.NilError(t, err)
	defer closeConn(dialed)
	accepted, err := leader.Forwarded().Accept()
	assert.NilError(t, err)
	defer closeConn(accepted)

	layer, ok := accepted.(interface {
		CloseWrite() error
		NetConn() net.Conn
	})
	assert.Assert(t, ok)
	_, ok = layer.NetConn().(syscall.Conn)
	assert.Assert(t, ok, "%T is no socket", layer.NetConn())
	assert.NilError(t, layer.CloseWrite())
	assert.NilError(t, dialed.SetDeadline(time.Now().Add(time.Minute)))
	_, err = dialed.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF)
}
