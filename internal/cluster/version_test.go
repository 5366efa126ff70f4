package cluster

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestALeaderRaisesAnOldVersionAndLeavesTheLatestToTheOperatorCL25(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		_, _, err := initAt(c[0].config.Broker, c[0].address, 1)
		assert.NilError(t, err)
	})
	leader, b := c.leader()
	assert.Equal(t, leader.Status().Version, 4)
	assert.Equal(t, b.Engine.Format(), 6)

	eventually(t, "the version is raised", func() bool { return leader.Upgrade(t.Context()) == nil })
	assert.Equal(t, leader.Status().Version, 5)
	assert.Equal(t, b.Engine.Format(), 7)
}

func errorOf[T any](_ T, err error) error { return err }

func TestScriptedRestartKeepsTheClusterVersionCL25(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		for _, m := range s.members {
			m.stop()
		}
		s.heal()
		s.awaitAgreement()
		s.require(s.leader().serving().replica.Engine.IsUpgraded(), "the leader has forgotten the version")
	})
}
