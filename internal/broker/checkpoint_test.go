package broker

import (
	"fmt"
	"strings"
	"testing"

	"queend/internal/engine"
)

// A small state is always written as a base, so no checkpoint needs the log after an earlier one.
func TestTheLogIsKeptForTwoCheckpointsWhileTheStateIsSmall(t *testing.T) {
	const grown = 256 << 10
	r := newRig(t, func(c *engine.Config) { c.CheckpointBytes, c.LogSegmentBytes = grown, 16<<10 })
	for i := range 12 {
		r.push(fmt.Sprint(i, strings.Repeat("x", 60_000)))
		r.push(fmt.Sprint(i, strings.Repeat("y", 60_000)))
		r.must(r.b.Maintain())
		if kept := r.b.Engine.Log.Stats().DiskBytes; kept > 3*grown {
			t.Fatalf("after %d pushes the log has %d bytes", 2*i+2, kept)
		}
	}
	chains := r.b.Store.Checkpointer.Chains()
	if len(chains) != 2 || len(chains[0].Files) != 1 || len(chains[1].Files) != 1 {
		t.Errorf("%d checkpoints stand on others: %+v", len(chains), chains)
	}
}
