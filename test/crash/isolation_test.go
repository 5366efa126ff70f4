//go:build linux

package crash

import (
	"testing"

	"queend/internal/state"
	"queend/log"
	"queend/test/fusedisk"
)

// After two lost deliveries the partitions take turns (A3). All their messages must still come after a cut.
func TestPowerCutWhileSuspectsAreKeptApart(t *testing.T) {
	cutEverywhere(t, newMount(t, fusedisk.ChangesOnly), log.SyncAlways, writerOf(0), func(s *session) {
		s.do(call{Op: "spool", On: true})
		s.do(call{Op: "push", Items: []item{{spooledQueue, "p0", "a"}, {spooledQueue, "p1", "b"}}})
		s.do(call{Op: "spool", On: false})
		s.do(call{Op: "drain"})
		for range 3 {
			s.do(call{Op: "pop", Queue: spooledQueue, Group: "g", Batch: 3})
			s.advance(leasesOver / state.Second)
			s.checkpoint()
		}
	})
}
