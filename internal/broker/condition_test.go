package broker

import (
	"testing"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// sameAs returns a condition that holds for the tag which another has found.
func sameAs(seen *admin.Condition) *admin.Condition {
	return &admin.Condition{Holds: func(tag string) bool { return tag == seen.Tag }}
}

func TestARestartHidesNoNewerOverrideFromACondition(t *testing.T) {
	r := newStepRig(t)
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}
	_, err := r.b.Admin.SetFlow(r.Context(), at, state.FlowPolicy{})
	r.must(err)
	seen := at
	seen.If = new(admin.Condition)
	_, err = r.b.Admin.Flow(r.Context(), seen)
	r.must(err)
	_, err = r.b.Admin.OverrideKey(r.Context(), at, "acme", state.KeyLimits{Weight: 2})
	r.must(err)

	r.later(state.Second)
	r.reopen()
	at.If = sameAs(seen.If)
	_, err = r.b.Admin.DeleteFlow(r.Context(), at)
	r.wantCode(err, engine.CodePreconditionFailed)
}

func TestARestartHidesNoNewerSeekFromACondition(t *testing.T) {
	r := newStepRig(t)
	r.take("q").end("completed", "")
	seek := func(dryRun bool, condition *admin.Condition) error {
		request := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", DryRun: dryRun, If: condition}
		_, err := r.b.Admin.Seek(r.Context(), request)
		return err
	}
	seen := new(admin.Condition)
	r.must(seek(true, seen))
	r.must(seek(false, sameAs(seen)))

	r.later(state.Second)
	r.reopen()
	r.wantCode(seek(false, sameAs(seen)), engine.CodePreconditionFailed)
}
