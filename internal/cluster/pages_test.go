package cluster

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/internal/state"
)

const simPages = "checkpoints with pages"

// checkPages checks that a checkpoint copies packed partitions only in a directory whose format allows that.
func (p *simProcess) checkPages(dir datadir.Dir, file *datadir.CheckpointInfo) {
	s, found := p.sim, false
	_, err := datadir.ReadCheckpoint(file.Path, func(entry []byte) error {
		found = found || entry[0] == state.KindPageSnapshot
		return nil
	})
	if s.checkNoError(err, "reading a checkpoint") && found {
		s.reach(simPages)
		format, err := datadir.ReadFormat(dir.Path)
		s.check(err == nil && format >= state.FormatJobs, "CL25: %v has pages, but format %d (%v)", p, format, err)
	}
}

// savesPages selects seeds with and without eager packing.
func (s *sim) savesPages() bool { return s.seed%6 == 3 || s.seed%6 == 4 }

func TestPagesInCheckpointsWaitForClusterVersion4(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		_, _, err := initAt(c[0].config.Broker, c[0].address, 3)
		assert.NilError(t, err)
	})
	leader, b := c.leader()
	push(t, b, 0, 1)
	svc := b.Offloader
	svc.Locked(func() { svc.PageThreshold = 0 })
	f := func(want bool) {
		t.Helper()
		svc.Pack()
		var allowed bool
		svc.Locked(func() { _, allowed = svc.State.Rows.Get(state.PagesRow) })
		assert.Equal(t, allowed, want)
		c.awaitEqualDigests()
		for _, m := range c {
			assert.Equal(t, m.backupFormat() == "queend 6\n", want)
		}
	}
	f(false)
	eventually(t, "the version is raised", func() bool { return leader.Upgrade(t.Context()) == nil })
	f(true)
}
