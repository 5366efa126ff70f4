package transfer

import (
	"encoding/json"
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
)

func TestWhatWasErasedAfterAMistakeIsNotRestored(t *testing.T) {
	var all trail
	for i, entry := range []client.AuditEntry{
		{Action: "queue.erase", Partition: new("earlier")}, {Action: "queue.delete"},
		{Action: "queue.erase", Partition: new("bolt")},
		{Action: "queue.erase", Details: json.RawMessage(`{"prefix":"acme/"}`)},
	} {
		entry.ID = fmt.Sprint(i + 1)
		if entry.Details == nil {
			entry.Details = json.RawMessage("{}")
		}
		c, err := changeOf(&entry)
		assert.NilError(t, err)
		all = append(all, c)
	}
	chosen, err := (&undo{entry: 2}).choose(all.removals())
	assert.NilError(t, err)
	f := &undoFilter{source: &source{change: chosen[0]}}
	f.details.TimersCancelled, f.loss.Timers = 1, map[string]bool{"k": true}
	for partition, want := range map[string]bool{"earlier": true, "bolt": false, "bolt2": true, "acme/eu": false} {
		for _, v := range []exportLine{
			{Kind: "message", Partition: partition}, {Kind: "deadLetter", Partition: partition},
			{Kind: "timer", Partition: partition, Key: "k"},
			{Kind: "job", Job: &jobOutcome{jobPlace: jobPlace{Partition: partition}}},
		} {
			assert.Equal(t, f.admit(&v), want, "%s of %s", v.Kind, partition)
		}
	}
}
