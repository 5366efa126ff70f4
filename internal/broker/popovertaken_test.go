package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func TestAPopDeliversNothingThatWasTakenAwayDuringItsRead(t *testing.T) {
	f := func(name, want string, during func(*rig)) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("a")
			r.later(2 * state.Second)
			r.push("b", "c")
			r.flushed()
			reading := r.newPoll(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 2, AutoAck: true})
			_, done, err := reading.next()
			assert.Assert(t, err == nil && !done, "the pop has not stopped for a read: %v", err)
			during(r)
			reading.finish().want(want)
		})
	}
	f("nothing", "a b", func(*rig) {})
	f("a seek", "b c", func(r *rig) { r.seek("", admin.SeekTarget{At: r.now - state.Second}) })
	f("a deletion", "", func(r *rig) { r.deleteQueue("q") })
	f("a purge", "b c", func(r *rig) {
		_, err := r.b.Admin.Purge(r.Context(),
			admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: new(r.now - state.Second)})
		r.must(err)
	})
	f("another pop", "b c", func(r *rig) {
		r.popReq(func(p *consume.PopRequest) { p.Pinned, p.Partition, p.Batch, p.AutoAck = true, "p", 1, true })
	})
}

// A deleted group keeps no cursor, so whatever it claimed would be delivered again.
func TestAPopClaimsNothingForAGroupThatWasDeletedDuringItsRead(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.flushed()
	reading := r.newPoll(consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Group: "g", Mode: "all", AutoAck: true,
	})
	_, done, err := reading.next()
	assert.Assert(t, err == nil && !done, "the pop has not stopped for a read: %v", err)
	r.deleteGroup("g", nil, false)
	r.popAs("g", 1).want("a")
	reading.finish().want("")
}

func TestAPopUsesTheFilterThatAnImportSetsDuringItsRead(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.flushed()
	in := admin.Import{Tenant: state.DefaultTenant, Queue: "q", Groups: []admin.ImportGroup{{Name: "g", Start: -1}}}
	r.imports(in)
	reading := r.newPoll(consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Batch: 2})
	_, done, err := reading.next()
	assert.Assert(t, err == nil && !done, "the pop has not stopped for a read: %v", err)
	in.Deleted, in.Groups[0].Where = true, "data != 'a'"
	r.imports(in)
	reading.finish().want("b c")
}
