package state

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

func TestPartitionsAreFoundOnBothSidesOfTheNearPages(t *testing.T) {
	var table PartitionTable
	ids := []queend.PartitionID{nearPages * pageSlots, 1, nearPages*pageSlots - 1}
	for _, id := range ids {
		table.put(Partition{}, PartitionMeta{ID: id})
	}
	for _, id := range ids {
		assert.Equal(t, table.Get(id).ID, id)
		table.delete(id)
		assert.Assert(t, table.page(uint64(id)/pageSlots) == nil)
	}
}
