package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
)

// execution is a line of the ledger of workflows: the function of a step has run, or the step has returned.
type execution struct {
	Step, Key       string
	Offset, Attempt int64 // these order the deliveries of a job, which has a new message after each suspension
	Value           string
	Returned        bool // to the handler, so the broker has recorded the value
}

// stepLedger has the executions of each step. The name of a step is unique among all jobs.
type stepLedger map[string][]execution

func readStepLedger(t *testing.T, path string) stepLedger {
	text, err := os.ReadFile(path)
	assert.NilError(t, err)
	l := stepLedger{}
	for line := range strings.Lines(string(text)) {
		// A kill can cut a write at the end of a page. That step has then returned no value.
		line = line[max(strings.LastIndex(line, "{"), 0):]
		var x execution
		if strings.HasSuffix(line, "\n") {
			assert.NilError(t, json.Unmarshal([]byte(line), &x))
			l[x.Step] = append(l[x.Step], x)
		}
	}
	return l
}

// checkOrder compares the result of a workflow with the ledger.
func (l stepLedger) checkOrder(order int, result string) error {
	values, parcels := strings.Fields(result), parcelsOf(order)
	if len(values) != 3+len(parcels) || values[1] != approvalOf(order) {
		return fmt.Errorf("order %d has the result %q", order, result)
	}
	err := errors.Join(
		l.checkStep(fmt.Sprint("charge ", order), values[0]),
		l.checkStep(fmt.Sprint("review ", order), values[len(values)-1]))
	for i, p := range parcels {
		switch label := values[2+i]; {
		case p.Fate == client.JobCompleted:
			err = errors.Join(err, l.checkStep("label "+p.Name, label))
		case label != string(p.Fate):
			err = errors.Join(err, fmt.Errorf("parcel %s has ended with %q, want %s", p.Name, label, p.Fate))
		}
	}
	return err
}

// checkStep checks that a step has run with one key, and not again after the execution whose value was recorded.
// A child that was pushed twice has two keys.
func (l stepLedger) checkStep(name, value string) error {
	all := l[name]
	i := slices.IndexFunc(all, func(x execution) bool { return x.Value == value && !x.Returned })
	if i < 0 {
		return fmt.Errorf("no execution of %q has the value %s: %+v", name, value, all)
	}
	for j, x := range all {
		isEarlier := cmp.Or(cmp.Compare(x.Offset, all[i].Offset), cmp.Compare(x.Attempt, all[i].Attempt)) < 0
		switch {
		case x.Returned && x.Value != value:
			return fmt.Errorf("%q has returned %s, and later %s: %+v", name, x.Value, value, all)
		case x.Returned:
		case x.Key != all[i].Key:
			return fmt.Errorf("%q has had several keys: %+v", name, all)
		case j != i && !isEarlier:
			return fmt.Errorf("%q has run again after %s was recorded: %+v", name, value, all)
		}
	}
	return nil
}

// counts returns how many steps have run, and how many of them more than once.
func (l stepLedger) counts() (steps, repeated int) {
	for _, lines := range l {
		steps++
		if len(slices.DeleteFunc(slices.Clone(lines), func(x execution) bool { return x.Returned })) > 1 {
			repeated++
		}
	}
	return steps, repeated
}

func TestTheLedgerOfStepsNoticesEachFault(t *testing.T) {
	lost := execution{Key: "k", Offset: 4, Attempt: 1, Value: "lost"}
	kept := execution{Key: "k", Offset: 4, Attempt: 2, Value: "kept"}
	assert.NilError(t, stepLedger{"s": {kept, lost}}.checkStep("s", "kept"))
	for want, lines := range map[string][]execution{
		"no execution":  {lost},
		"several keys":  {{Key: "other", Offset: 3, Value: "lost"}, kept},
		"has run again": {kept, {Key: "k", Offset: 5, Attempt: 1, Value: "again"}},
		"has returned":  {lost, {Value: "lost", Returned: true}, kept},
	} {
		assert.ErrorContains(t, stepLedger{"s": lines}.checkStep("s", "kept"), want)
	}
}
