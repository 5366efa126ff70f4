package state

import "strconv"

// Only its cursors show that a group has had a delivery, and they go with their partitions (R94). When the first such
// cursor goes, a hidden row takes its place. The row has the number of the group as its name. Numbers are never reused,
// so a row that an older version leaves behind is not taken for that of another group.
const consumedSpace = "\x00consumed"

// ConsumedRow returns the key of the row that ConsumedEarlier looks for.
func (g *Group) ConsumedRow() Key {
	return Key{Tenant: DefaultTenant, Space: consumedSpace, Name: strconv.FormatUint(uint64(g.ID), 10)}
}

// ConsumedEarlier reports whether a group has had a delivery from a partition that has since been removed.
func (s *State) ConsumedEarlier(g *Group) bool {
	_, found := s.Rows.Get(g.ConsumedRow())
	return found
}

// ForgetConsumed adds the removal of a group's row, if it has one, to the record that deletes the group.
func (s *State) ForgetConsumed(rec *Record, g *Group) {
	if s.ConsumedEarlier(g) {
		rec.Add(&RowGone{Key: g.ConsumedRow()})
	}
}
