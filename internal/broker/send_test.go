package broker

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// sendKeyed sends an item to q for each "partition/key", with the key as its transaction id.
func (r *rig) sendKeyed(names ...string) (sent []produce.Sent, err error) {
	r.Helper()
	req := &produce.SendRequest{Tenant: state.DefaultTenant, Queue: "q", KeySeconds: 300}
	for _, name := range names {
		part, key, _ := strings.Cut(name, "/")
		req.Items, req.Keys = append(req.Items, jobsFor(part, key)...), append(req.Keys, key)
	}
	err = engine.ErrMustWait
	if r.inTurn() {
		r.inBatch(func(t *CommitBatch) { sent, err = t.Send(r.Context(), req) })
	}
	if err == engine.ErrMustWait {
		return r.b.Producer.Send(r.Context(), req)
	}
	return sent, err
}

func (r *rig) sent(names ...string) []produce.Sent {
	r.Helper()
	sent, err := r.sendKeyed(names...)
	r.must(err)
	return sent
}

func (r *rig) annotate(annotations map[string]string) {
	r.Helper()
	r.must(r.b.Admin.EditQueue(r.Context(), state.DefaultTenant, "q", func(*admin.QueueSetup) (admin.QueueEdit, error) {
		return admin.QueueEdit{Annotations: annotations}, nil
	}))
}

func TestAKeyMarksDuplicatesInAllPartitionsForItsTime(t *testing.T) {
	r := newRig(t)
	r.annotate(nil)
	first := r.sent("p/a", "other/a", "p/b")
	assert.Equal(t, first[1], first[0])
	delivered := r.pop(10).want("a b").Messages[1]
	assert.Equal(t, first[2], produce.Sent{ID: delivered.ID, Offset: 1, CreatedAt: delivered.Time})
	r.expire()
	r.reopen()
	assert.Equal(t, r.sent("third/b")[0], first[2])
	r.pass(300 * state.Second)
	assert.Equal(t, int(r.sent("p/b")[0].Offset), 2) // although the partition's own window is an hour
	r.must(r.b.Producer.ForgetKeys(r.Context(), state.DefaultTenant, "q"))
	assert.Equal(t, int(r.sent("p/b")[0].Offset), 3)
}

func TestARefusedSendStoresNoKey(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.KVMaxBytes = 250 })
	refused := func(code engine.ErrorCode, names ...string) {
		t.Helper()
		_, err := r.sendKeyed(names...)
		r.wantCode(err, code)
	}
	refused(engine.CodeNotFound, "p/a")
	r.options(func(o *state.Options) { o.MaxMessages = 1 })
	refused(engine.CodeOverloaded, "p/a", "p/b", "p/c")
	r.maintenance(true)
	refused(engine.CodeMaintenance, "p/a")
	r.maintenance(false)
	r.push("filler")
	refused(engine.CodeQueueFull, "p/a")
	r.drainOneByOne(1)
	r.sent("p/a")
	r.pop(10).want("a")
}

func TestASendWithoutKeysIsSpooledDuringMaintenance(t *testing.T) {
	r := newRig(t)
	r.annotate(nil)
	r.maintenance(true)
	sent, err := r.b.Producer.Send(r.Context(),
		&produce.SendRequest{Tenant: state.DefaultTenant, Queue: "q", Items: unnamedJobs("p", 1)})
	r.must(err)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(10).want(sent[0].ID.String())
}

func TestAnnotationsLastAsLongAsTheirQueue(t *testing.T) {
	r := newRig(t)
	want := func(annotations map[string]string) {
		t.Helper()
		r.checkpointed(false)
		r.reopen()
		s, err := r.b.Admin.Setup(state.DefaultTenant, "q")
		r.must(err)
		assert.Assert(t, maps.Equal(s.Annotations, annotations), "%v", s.Annotations)
	}
	r.annotate(map[string]string{"a": "1"})
	r.settings("q", "leaseTime=5")
	want(map[string]string{"a": "1"})
	r.annotate(map[string]string{})
	want(nil)
	r.annotate(map[string]string{"b": "2"})
	r.deleteQueue("q")
	r.push("a")
	want(nil)
}

func TestARefusedEditCreatesNoQueue(t *testing.T) {
	r := newRig(t)
	edit := func(e admin.QueueEdit, err error) error {
		return r.b.Admin.EditQueue(r.Context(), state.DefaultTenant, "q",
			func(*admin.QueueSetup) (admin.QueueEdit, error) {
				return e, err
			})
	}
	assert.Error(t, edit(admin.QueueEdit{}, errors.New("no")), "no")
	r.wantCode(edit(admin.QueueEdit{Annotations: map[string]string{"a": strings.Repeat("x", 64<<10)}}, nil),
		engine.CodeBadRequest)
	r.wantCode(edit(admin.QueueEdit{Settings: []state.Setting{{Name: "encryptionEnabled", Bool: true}}}, nil),
		engine.CodeBadRequest)
	for s := range r.b.Admin.Setups(r.Context(), state.DefaultTenant) {
		t.Errorf("%s exists", s.Name)
	}
}

func TestKeysAreFoundInEveryGenerationAfterARestart(t *testing.T) {
	r := newRig(t)
	r.annotate(nil)
	early := r.sent("p/early")[0]
	r.pass(200 * state.Second)
	for i := range 40 { // more rows than one hold of the lock indexes
		r.sent(series(fmt.Sprint("p/", i, "-"), 100)...)
	}
	middle := r.sent("p/middle")[0]
	r.pass(150 * state.Second)
	late := r.sent("p/late")[0]
	for range 2 {
		assert.DeepEqual(t, r.sent("p/middle", "p/late"), []produce.Sent{middle, late})
		r.must(r.b.Maintain())
		r.reopen()
	}
	assert.Assert(t, r.sent("p/early")[0].ID != early.ID)
}
