package cluster

import (
	"reflect"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"
)

func TestEveryMemberNamesTheSettingsThatDiffer(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		c[0].config.Settings = Settings{"SAME": 1, "ONLY_HERE": 2}
		c[1].config.Settings = Settings{"SAME": 1} // and the third reports none
	})
	a, b := c[0].Status().Self, c[1].Status().Self
	want := []Difference{{"ONLY_HERE", [][]uint64{{min(a, b)}, {max(a, b)}}}}
	for _, m := range c {
		poll.WaitOn(t, func(poll.LogT) poll.Result {
			if got := m.Status().Differences; !reflect.DeepEqual(got, want) {
				return poll.Continue("%v", got)
			}
			return poll.Success()
		}, poll.WithTimeout(patience))
	}
}

func TestMembersAreGroupedByTheValueOfASetting(t *testing.T) {
	got := compareSettings(map[uint64]Settings{1: {"A": 7, "B": 1}, 2: {"B": 2}, 3: {"A": 7}})
	assert.DeepEqual(t, got, []Difference{{"A", [][]uint64{{1, 3}, {2}}}, {"B", [][]uint64{{1}, {2}, {3}}}})
}
