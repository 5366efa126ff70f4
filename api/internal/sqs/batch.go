package sqs

import (
	"bytes"
	"errors"
	"strconv"
)

const (
	maxBatchEntries    = 10
	tooManyEntriesText = "Maximum number of entries per request are 10. You have sent %s."
	maxNameLength      = 80 // of a queue, and of the id of an entry
)

// isName reports whether text has 1 to 80 letters, digits, hyphens and underscores.
func isName(text []byte) bool {
	for _, c := range text {
		if !('a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_') {
			return false
		}
	}
	return len(text) > 0 && len(text) <= maxNameLength
}

// batch returns the entries of an action on a batch, unless they break SQ45.
func (c *call) batch() ([]entry, error) {
	entries := c.in.entries
	switch {
	case len(entries) == 0:
		return nil, emptyBatch.with("There should be at least one %sRequestEntry in the request.", c.action.name)
	case len(entries) > maxBatchEntries:
		return nil, tooManyEntries.with(tooManyEntriesText, strconv.Itoa(len(entries)))
	}
	for i := range entries {
		id := entries[i].id
		if !isName(id) {
			return nil, invalidID.with("A batch entry id can only contain alphanumeric characters, hyphens and underscores. " +
				"It can be at most 80 letters long.")
		}
		for j := range i {
			if bytes.Equal(entries[j].id, id) {
				return nil, repeatedID.with("Id %s repeated.", id)
			}
		}
	}
	return entries, nil
}

// writeBatch writes the result of an action on a batch (SQ46). members, which may be nil, adds to an entry that
// has succeeded.
func (c *call) writeBatch(entries []entry, members func(i int)) {
	good, bad := make([]int, 0, maxBatchEntries), make([]int, 0, maxBatchEntries)
	for i := range entries {
		if entries[i].failure == nil {
			good = append(good, i)
		} else {
			bad = append(bad, i)
		}
	}
	o := &c.out
	o.list("Successful", c.action.name+"ResultEntry", len(good), func(i int) {
		o.object(func() {
			o.bytes("Id", entries[good[i]].id)
			if members != nil {
				members(good[i])
			}
		})
	})
	if len(bad) == 0 {
		return
	}
	o.list("Failed", "BatchResultErrorEntry", len(bad), func(i int) {
		e := &entries[bad[i]]
		f, _ := errors.AsType[*fault](e.failure)
		o.object(func() {
			o.bytes("Id", e.id)
			o.boolean("SenderFault", true)
			o.text("Code", f.errorCode())
			o.text("Message", f.message)
		})
	})
}
