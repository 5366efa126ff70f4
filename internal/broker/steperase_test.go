package broker

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

var theParent = job.Report{Scope: job.Scope{Tenant: state.DefaultTenant, Queue: "parents"}, Ref: refOf("parent")}

// endChildren suspends theParent, and ends its children in q: one of Ann with a result, one of hers with an error, and
// one of Bob with a result. No background work follows.
func (r *rig) endChildren() {
	r.Helper()
	r.settings("parents", "delivery=parallel")
	r.pushTo("parents", "", "parent")
	items := []produce.PushItem{kid("q"), kid("q"), kid("q")}
	for i, pool := range []string{"ann/~", "ann/~", "bob/~"} {
		items[i].Partition, items[i].Payload = pool, fmt.Append(nil, i)
	}
	w := r.take("parents")
	r.must(w.tryRecord(childrenOf(items...)))
	w.step("last", "1").sleep("nap", state.Day)
	for range items {
		switch w := r.claim("q"); string(w.Messages[0].Payload) {
		case "0":
			w.end("completed", string(secretJSON("ann", "result")))
		case "1":
			acks := ackCallOf(r.T, w.Messages[0].JobHandle, w.held.Lease, "x=dlq")
			acks[0].TxnID, acks[0].Error = w.Messages[0].TxnID, secretOf("ann", "error")
			assert.Assert(r, r.ackItems(w.Group, acks)[0].Success)
		default:
			w.end("completed", string(secretJSON("bob", "result")))
		}
	}
}

func (r *rig) wantOnlyBobsResult() {
	r.Helper()
	got := map[int64]string{}
	for _, x := range r.entries(theParent) {
		if x.Kind == journal.Child {
			got[x.Number] = x.State + " " + x.Value + x.Error
		}
		if x.State == "completed" { // an error may have gone with its dead letter before it was reported
			assert.Equal(r, x.Omitted, x.Value == "")
		}
	}
	assert.DeepEqual(r, got, map[int64]string{
		1: "completed ", 2: "failed ", 3: "completed " + string(secretJSON("bob", "result")),
	})
	r.wantNoFileWith(secretOf("ann", "result"))
	r.wantNoFileWith(secretOf("ann", "error"))
}

func TestWF9_AnErasureTakesWhatAChildHasReportedToItsParent(t *testing.T) {
	report := func(r *rig) { r.b.Jobs.EndRuns(engine.Request) }
	for name, before := range map[string]func(*rig){
		"suspended":        report,
		"not yet reported": func(*rig) {},
		"finished": func(r *rig) {
			report(r)
			r.runFor(state.Day)
			r.take("parents").end("completed", "")
			r.runsInMemory(1) // the dead letter
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPoolRig(t)
			r.endChildren()
			before(r)
			r.finishErasure(r.beginErasure(erase.Request{Prefix: "ann/"}).ID)
			r.wantOnlyBobsResult()
			r.reopen()
			r.wantOnlyBobsResult()
		})
	}
}

func TestWF9_AnErasureKeepsTheOtherResultsOfAJournalEncrypted(t *testing.T) {
	r := encryptedRig(t)
	r.settings("q", "delivery=parallel", "encryptionEnabled=true")
	r.endChildren()
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "ann/"}).ID)
	r.wantOnlyBobsResult()
	r.wantNoFileWith(secretOf("bob", "result"))
}

// A scrub redacts only the chunks that there are when it begins.
func TestWF9_ACopyOfAJournalLacksWhatIsBeingErased(t *testing.T) {
	r := newPoolRig(t)
	r.endChildren()
	r.b.Jobs.EndRuns(engine.Request)
	erasure := r.beginErasure(erase.Request{Prefix: "ann/"})
	_, err := r.b.Jobs.RetryFrom(r.Context(), theParent.Scope, theParent.Ref, "last", nil)
	r.must(err)
	omitted := 0
	for _, x := range r.entries(theParent) {
		if x.Omitted {
			omitted++
		}
	}
	assert.Equal(t, omitted, 2)
	r.finishErasure(erasure.ID)
	r.wantOnlyBobsResult()
}
