//go:build linux && !portable

package eventloop

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/platform"
)

// slowHandler takes a whole leastLimit for each request. Those of a producer are digits.
type slowHandler struct {
	Handler
	served string
}

func (h *slowHandler) Serve(c *Conn, in []byte) (int, Next) {
	h.served += string(in)
	c.SetDeferrable(in[0] <= '9')
	time.Sleep(leastLimit)
	return len(in), More
}

// overload returns what four batches serve of clients that always have a request ready.
func overload(t *testing.T, clients string) (batches []string) {
	h := &slowHandler{}
	l := &Loop{handler: h, conns: map[int32]*Conn{}, buffer: make([]byte, 1)}
	var ready []platform.Event
	for _, client := range clients {
		pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
		assert.NilError(t, err)
		t.Cleanup(func() { platform.CloseSocket(pair[0]) })
		_, err = syscall.Write(pair[1], []byte(strings.Repeat(string(client), 4)))
		assert.NilError(t, err)
		platform.CloseSocket(pair[1])
		l.conns[int32(pair[0])] = &Conn{loop: l, fd: pair[0]}
		ready = append(ready, platform.Event{Fd: int32(pair[0])})
	}
	for range 4 {
		l.gather(ready)
		batches, h.served = append(batches, h.served), ""
		if !l.deferral.othersAt.IsZero() {
			l.deferral.othersAt = time.Now().Add(time.Hour) // however slowly the test runs
		}
		ready = ready[:3] // the consumer is now busy with its response
	}
	return batches
}

func TestProducersTakeTurnsOnlyBesideOtherClients(t *testing.T) {
	assert.DeepEqual(t, overload(t, "123"), []string{"123", "123", "123", "123"})
	assert.DeepEqual(t, overload(t, "123c"), []string{"123c", "1", "2", "3"})
	assert.Equal(t, overload(t, "12c")[1][:2], "c1")
}
