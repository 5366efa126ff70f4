package httpx

import (
	"context"
	"fmt"
	"slices"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/internal/engine"
)

// Scoping says how a route keeps a token with a queues claim to its queues. Whatever it says, the
// queue that the path names, directly or by an id, is checked before the handler runs.
type Scoping uint8

const (
	Undeclared Scoping = iota // refused like BrokerWide, so that a forgotten route is closed
	BrokerWide                // it concerns all queues at once, and is refused, also to a tenant
	OfCluster                 // like NoQueues, but it shows the members, and is refused to a tenant
	NoQueues                  // it neither shows nor changes a queue
	ByPath                    // it concerns only what the path names
	ByHandler                 // the handler checks the queues of the body with MayUse
	Filtered                  // the broker leaves other queues out, and the parameter queue is checked
)

// Scope returns the queues that the caller may use. The contexts of StatementContext and Stream
// carry it to the broker.
func (r *Request) Scope() queend.Scope { return r.Caller.Queues }

func (r *Request) scopedContext() context.Context {
	ctx := engine.WithScope(r.Metered(context.Background()), r.Scope())
	if r.changeAt != 0 {
		return engine.WithChangeTime(ctx, &r.changeAt)
	}
	return ctx
}

// withinScope makes the checks that need no handler. It returns false if it has written an error
// response.
func (r *Request) withinScope() bool {
	if !r.Scope().Limited() {
		return true
	}
	switch r.Route.Scoping {
	case Undeclared, BrokerWide:
		return r.refuseScope("this route concerns the whole broker, and the token is limited to some queues")
	case NoQueues, OfCluster:
		return true
	case Filtered:
		if queue := r.Query.Optional("queue"); queue != nil && !r.MayUse(*queue) {
			return false
		}
	}
	if queue, ok := r.optionalParam("queue"); ok && !r.MayUse(queue) {
		return false
	}
	if at, found := r.locateID(); found && !r.Scope().Allows(at.Queue) {
		return r.refuseID("the message")
	}
	if lease, ok := r.optionalParam("leaseId"); ok {
		if slices.ContainsFunc(r.Broker.Consumer.LeasedQueues(r.Tenant, lease), func(queue string) bool { return !r.Scope().Allows(queue) }) {
			return r.refuseID("the lease")
		}
	}
	return true
}

// MayUse reports whether the caller may use a queue, whether or not it exists. If not, it has
// written the error response.
func (r *Request) MayUse(queue string) bool { return r.MayUseNamed("queue", queue) }

// MayUseNamed is MayUse for anything whose name the claim limits, such as a namespace or a lock.
func (r *Request) MayUseNamed(what, name string) bool {
	return r.Scope().Allows(name) || r.RefuseNamed(what, name)
}

// RefuseNamed responds 403 and returns false.
func (r *Request) RefuseNamed(what, name string) bool {
	return r.refuseScope(fmt.Sprintf("the token's queues claim does not allow the %s %.512q", what, name))
}

// MayUsePartition is MayUse for the queue of a partition id. An id that names no partition passes
// if unknownAllowed is set, for handlers that have their own error for it.
func (r *Request) MayUsePartition(partitionID string, unknownAllowed bool) bool {
	if !r.Scope().Limited() {
		return true
	}
	if id, err := queend.ParseID(partitionID); err == nil {
		if at, found := r.Broker.Query.LocatePartition(r.Tenant, id); found {
			return r.Scope().Allows(at.Queue) || r.refuseID(fmt.Sprintf("partition %v", id))
		}
	}
	return unknownAllowed || r.refuseScope("partitionId names no partition in the token's queues")
}

// refuseID responds 403 and returns false. It does not name the queue, which the caller may not know.
func (r *Request) refuseID(what string) bool {
	return r.refuseScope(what + " belongs to a queue that the token's queues claim does not allow")
}

// refuseScope responds 403 and returns false.
func (r *Request) refuseScope(text string) bool {
	r.SetHeader("WWW-Authenticate", `Bearer error="insufficient_scope"`)
	r.fail(fasthttp.StatusForbidden, "forbidden_queue", text)
	return false
}
