package broker

import (
	"context"
	"slices"
	"strings"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/test/harness"
)

func (r *rig) imports(in admin.Import) admin.Imported {
	r.Helper()
	in.Tenant, in.Queue = state.DefaultTenant, "q"
	out, err := r.b.Admin.Import(r.Context(), in)
	r.must(err)
	return out
}

func TestAnImportPutsGroupsWhereTheyWere(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.flushed()
	begun := r.now - state.Hour
	in := admin.Import{Groups: []admin.ImportGroup{
		{Name: "audit", Mode: "new", Start: begun, Cursors: []admin.ImportCursor{{Partition: "p", Next: 2}, {Partition: "empty", Next: 0}}},
		{
			Name: "latest", Mode: "all", Start: -1, Conflation: true,
			Cursors: []admin.ImportCursor{{Partition: "p", Next: 1}},
		},
		{Cursors: []admin.ImportCursor{{Partition: "p", Next: 3}}},
	}}
	if got := r.imports(in); got != (admin.Imported{Groups: 3, Cursors: 4}) {
		t.Fatalf("%+v", got)
	}
	r.reopen()
	r.popAs("audit", 10).want("c").ack("c=completed")
	r.pop(10).want("")
	if res := r.popReq(func(q *consume.PopRequest) { q.Group = "latest" }); len(res.Messages) != 1 || string(res.Messages[0].TxnID) != "c" {
		t.Errorf("the conflating group gets %+v", res.Messages)
	}
	if g := r.part("empty").Queue.Groups["audit"]; g.Mode != "new" || g.Start != begun {
		t.Errorf("group %+v", g)
	}
	// Again: nothing that moved on goes back.
	if got := r.imports(in); got != (admin.Imported{Known: 4}) {
		t.Errorf("again: %+v", got)
	}
	r.popAs("audit", 10).want("")
}

func TestAnImportedDeadLetterIsOneLikeAnyOther(t *testing.T) {
	r := newRig(t, withKey(7))
	r.options(func(o *state.Options) { o.EncryptionEnabled = true })
	r.push("a")
	producer, id := "sub", queend.ID{0: 1, 6: 0x70, 8: 0x80}
	in := admin.Import{Letters: []admin.ImportLetter{
		{Partition: "gone", Group: "g", Offset: queend.NoOffset, TxnID: []byte("old"), Payload: []byte("1"), Error: "first"},
		{
			ID: id, Partition: "p", Offset: 0, TxnID: []byte("a"), Producer: &producer, Headers: []byte(`{"h":"1"}`), Payload: []byte(`{"n":1}`),
			Error: "boom", Retries: 3, Attempts: 4, Enqueued: 5 * state.Second,
		},
	}}
	if got := r.imports(in); got != (admin.Imported{Letters: 2}) {
		t.Fatalf("%+v", got)
	}
	for _, step := range []func(){func() {}, r.flushed, r.reopen} {
		step()
		page := r.page()
		if page.Total != 2 {
			t.Fatalf("%d dead letters", page.Total)
		}
		l := page.Letters[0]
		if l.ID != id || l.Group != state.QueueMode || l.Error != "boom" || l.RetryCount != 3 || l.Attempts != 4 || l.EnqueuedAt != 5*state.Second || !l.Encrypted ||
			string(l.Payload) != `{"n":1}` || string(l.Headers) != `{"h":"1"}` || string(l.Producer) != "sub" || l.Partition != "p" || l.Offset != 0 {
			t.Fatalf("%+v", l)
		}
		if l := page.Letters[1]; l.Error != "first" || l.Partition != "gone" || l.Offset != queend.NoOffset || l.ID.IsZero() {
			t.Fatalf("%+v", l)
		}
	}
	if got := r.b.Engine.State.Totals.DeadLetters; got != 0 {
		t.Errorf("%d failures are counted", got)
	}
	if got := r.imports(admin.Import{Letters: in.Letters[1:]}); got != (admin.Imported{Known: 1}) {
		t.Errorf("again: %+v", got)
	}
	out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, id, deadletter.ReplayTarget{}, nil)
	r.must(err)
	if string(out.Push.TxnID) != "dlq:"+id.String() || out.Partition != "p" {
		t.Errorf("replayed %+v", out)
	}
}

func TestARefusedImportChangesNothing(t *testing.T) {
	r := newRig(t)
	r.push("a")
	before := dump(t, r.b)
	for _, c := range []struct {
		queue string
		next  queend.Offset
		code  engine.ErrorCode
	}{{"nowhere", 1, engine.CodeNotFound}, {state.TracesQueue, 1, engine.CodeNameTooLong}, {"q", 2, engine.CodeBadRequest}, {"q", -1, engine.CodeBadRequest}} {
		_, err := r.b.Admin.Import(t.Context(), admin.Import{Tenant: state.DefaultTenant, Queue: c.queue, Letters: []admin.ImportLetter{{TxnID: []byte("x"), Payload: []byte("1")}},
			Groups: []admin.ImportGroup{{Name: "g", Cursors: []admin.ImportCursor{{Partition: "new", Next: 0}, {Partition: "p", Next: c.next}}}}})
		r.wantCode(err, c.code)
	}
	sameDump(t, "after refusals", before, dump(t, r.b))
	r.maintenance(true)
	_, err := r.b.Admin.Import(t.Context(), admin.Import{Tenant: state.DefaultTenant, Queue: "q"})
	r.wantCode(err, engine.CodeMaintenance)
}

func TestAnImportThatExceedsARecordIsRefused(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newRig(t, func(c *engine.Config) { c.AdmitBytes = -1 })
	r.push("a")
	letter := admin.ImportLetter{
		Partition: "p", Offset: queend.NoOffset, TxnID: []byte("t"), Payload: make([]byte, 16<<20),
	}
	_, err := r.b.Admin.Import(context.Background(), admin.Import{
		Tenant: state.DefaultTenant, Queue: "q", Letters: slices.Repeat([]admin.ImportLetter{letter}, engine.MaxAtomicRecord/len(letter.Payload)+1),
	})
	if r.wantCode(err, engine.CodeBadRequest); !strings.Contains(err.Error(), "too large") || r.deadLetters() != "" {
		t.Errorf("%v, with the dead letters %q", err, r.deadLetters())
	}
}
