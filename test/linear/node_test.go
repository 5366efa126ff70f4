package linear

import (
	"syscall"
	"testing"

	"queend/test/harness"
)

// tight are settings that make a small load trigger flushes, merges and checkpoints.
var tight = []string{
	"QUEEN_CHECKPOINT_S=1", "QUEEN_CHECKPOINT_MB=1", "QUEEN_TAIL_MB=1", "QUEEN_SEAL_AGE_S=1", "QUEEN_SEGMENT_BYTES=1048576",
}

// node is the broker of one test. It publishes its address in target only while it is healthy.
type node struct {
	*harness.Broker
	t      *testing.T
	target Target
}

// startNode starts a broker for one test. It is killed when the test ends.
func startNode(t *testing.T, env ...string) *node {
	t.Helper()
	n := &node{Broker: harness.ForTest(t, append([]string{"LOG_LEVEL=warn"}, env...)...), t: t}
	if err := n.boot(); err != nil {
		t.Fatal(err)
	}
	return n
}

// boot starts the process and waits until it is healthy.
func (n *node) boot() error {
	err := n.Start()
	if err == nil {
		n.target.Set(n.Addr)
	}
	return err
}

// end sends a signal that ends the process and waits until it has exited.
func (n *node) end(sig syscall.Signal) {
	n.End(sig)
	n.target.Set("")
}

// signal sends a signal that does not end the process.
func (n *node) signal(sig syscall.Signal) {
	n.t.Helper()
	if err := n.Signal(sig); err != nil {
		n.t.Fatal(err)
	}
}
