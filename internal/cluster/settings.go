package cluster

import (
	"maps"
	"slices"
)

// Settings has a digest of each setting that all members should share, unless it has its default. It
// is nil for a member whose program reports none. Digests travel only between members.
type Settings map[string]uint32

// Difference is a setting that is not the same on all members.
type Difference struct {
	Name   string
	Groups [][]uint64 // the ids of the members that share a value
}

// differences compares the settings of the reachable members.
func (c *core) differences(members []MemberStatus, own *report) []Difference {
	byMember := map[uint64]Settings{}
	for _, m := range members {
		if settings := c.peers.reportOf(m.ID, own).Settings; m.Reachable && settings != nil {
			byMember[m.ID] = settings
		}
	}
	return compareSettings(byMember)
}

func compareSettings(byMember map[uint64]Settings) (all []Difference) {
	names := Settings{}
	for _, settings := range byMember {
		maps.Copy(names, settings)
	}
	ids := slices.Sorted(maps.Keys(byMember))
	for _, name := range slices.Sorted(maps.Keys(names)) {
		var groups [][]uint64
		for _, id := range ids {
			i := slices.IndexFunc(groups, func(group []uint64) bool { return byMember[group[0]][name] == byMember[id][name] })
			if i < 0 {
				i, groups = len(groups), append(groups, nil)
			}
			groups[i] = append(groups[i], id)
		}
		if len(groups) > 1 {
			all = append(all, Difference{name, groups})
		}
	}
	return all
}
