package cluster

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestTheLedgerTellsRightFromWrong(t *testing.T) {
	const first, second, unknown, refused = 0, 4, 8, 12 // all in partition 0
	l := &ledger{}
	for range refused + 1 {
		l.newMessage()
	}
	l.messages[first].Offset, l.messages[second].Offset, l.messages[unknown].Unknown, l.ends[0] = 0, 1, true, 2
	check := func(numbers ...int) error {
		var stored [ledgerParts][]string
		for _, n := range numbers {
			stored[0] = append(stored[0], (&message{Number: n}).payload())
		}
		return l.check(stored)
	}
	assert.NilError(t, check(first, second))
	assert.NilError(t, check(first, second, unknown))
	assert.ErrorContains(t, check(first), "lost write")
	assert.ErrorContains(t, check(first, unknown), "lost write")
	assert.ErrorContains(t, check(second, first), "lost write")
	assert.ErrorContains(t, check(first, second, unknown, unknown), "duplicate")
	assert.ErrorContains(t, check(first, second, refused), "was refused")
	assert.ErrorContains(t, check(first, second, 1), "nobody pushed")
}
