package broker

import (
	"fmt"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/shortcut"
)

func (r *rig) scope(patterns ...string) queend.Scope {
	r.Helper()
	scope, err := queend.NewScope(patterns)
	r.must(err)
	return scope
}

func discovery(scope queend.Scope) consume.PopRequest {
	return consume.PopRequest{Tenant: state.DefaultTenant, Discovery: true, Namespace: "shop", Group: "g", Scope: scope, Partitions: 64, AutoAck: true}
}

// discover checks the messages that a discovery pop gets, and the queues that its group is then
// registered on.
func (r *rig) discover(scope queend.Scope, want string) {
	r.Helper()
	res, err := r.popEitherWay(discovery(scope))
	r.must(err)
	var ids, queues []string
	for _, m := range res.Messages {
		ids = append(ids, string(m.TxnID))
	}
	groups, err := shortcut.ConsumerGroups(r.Context(), r.b.Query, state.DefaultTenant)
	r.must(err)
	for _, g := range groups {
		queues = append(queues, g.Queue)
	}
	if got := fmt.Sprint(ids, queues); got != want {
		r.Errorf("%s, want %s", got, want)
	}
}

func TestALimitedDiscoveryRegistersOnlyOnItsQueuesEvenLater(t *testing.T) {
	r := newRig(t)
	mine := r.scope("shop.mine*")
	r.pushTo("shop.theirs1", "p", "a")
	r.discover(mine, "[] []")
	r.reopen()
	r.pushTo("shop.mine1", "p", "b") // the group starts before this push, which creates the queue
	r.pushTo("shop.theirs2", "p", "c")
	r.discover(mine, "[b] [shop.mine1]")

	// A pop without a scope registers the same group everywhere, which gives the other no more.
	r.discover("", "[] [shop.mine1 shop.theirs1 shop.theirs2]")
	r.pushTo("shop.theirs1", "p", "d")
	r.pushTo("shop.mine1", "p", "e")
	r.discover(mine, "[e] [shop.mine1 shop.theirs1 shop.theirs2]")
	r.discover("", "[d] [shop.mine1 shop.theirs1 shop.theirs2]")
}

func TestALimitedDiscoveryIsWokenOnlyForItsQueues(t *testing.T) {
	r := newRig(t)
	r.discover("", "[] []")
	req, woken := discovery(r.scope("shop.mine")), 0
	req.Wait = true
	turn := r.b.BeginCommitBatch()
	poll, err := turn.Pop(&req, func() { woken++ })
	r.must(err)
	defer poll.Leave()
	_, _, err = turn.Next(poll)
	r.must(err)
	r.must(turn.End())
	if r.pushTo("shop.theirs", "p", "a"); woken != 0 {
		t.Error("woken for another queue")
	}
	if r.pushTo("shop.mine", "p", "b"); woken != 1 {
		t.Errorf("woken %d times for its own queue", woken)
	}
}

func TestDeletingAGroupInAScopeKeepsTheLabelsOfOthers(t *testing.T) {
	r := newRig(t)
	mine, theirs := r.scope("shop.mine"), r.scope("shop.theirs")
	r.discover(mine, "[] []")
	r.discover(theirs, "[] []")
	_, err := shortcut.DeleteGroup(engine.WithScope(r.Context(), mine), r.b.Admin, state.DefaultTenant, "g", nil, true)
	r.must(err)
	r.pushTo("shop.mine", "p", "a")
	r.pushTo("shop.theirs", "p", "b")
	r.discover(theirs, "[b] [shop.theirs]")
}
