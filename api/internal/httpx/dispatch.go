package httpx

import (
	"cmp"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/transport"
	"queend/internal/broker"
	"queend/internal/cluster"
	"queend/internal/engine"
)

const (
	// leaderHold is how long a request waits for a leader.
	leaderHold = 5 * time.Second

	// forwardedHold is how long a forwarded request waits for this member to begin serving. It is
	// below transport.ForwardGrace, so that a member that has handed over refuses it in time.
	forwardedHold = transport.ForwardGrace / 4

	// retryPause separates two attempts on one route. A member can reach or lose the lead shortly
	// before the others hear of it.
	retryPause = 25 * time.Millisecond
)

// Traits is what a member must know about a request to hold it, forward it or repeat it.
type Traits struct {
	Timeout time.Duration // in total; 0 means StatementTimeout
	Wait    time.Duration // the part of it that a long poll may spend parked

	// Leases marks a pop whose claim ends by itself, so that it may be repeated after an unknown
	// outcome.
	Leases bool

	// Abandon, if set, responds to a long poll whose client has hung up. Abandoned recognizes that response.
	Abandon   func(r *Request)
	Abandoned func(r *Request) bool

	// Refuse, if set, writes an error response in the route's own shape.
	Refuse func(r *Request, err error)
}

// dispatcher takes one request on a member to its response (CL14, CL17). An attempt serves the
// request here or forwards it. It is repeated as long as that cannot carry the request out twice.
type dispatcher struct {
	*Request
	Traits
	member  *Member
	handler func(*Request)
	giveUp  time.Time // zero until the request first has to wait for a leader
}

// dispatch answers a request that needs the leader.
func (r *Request) dispatch(m *Member, handler func(*Request)) {
	d := dispatcher{Request: r, member: m, handler: handler}
	if r.Route.Traits != nil {
		d.Traits = r.Route.Traits(r)
	}
	left, waitLeft := cmp.Or(d.Timeout, r.Server.StatementTimeout), d.Wait
	if r.Forwarded {
		left, waitLeft = r.origin.TimeLeft, r.origin.WaitLeft
	}
	now := time.Now()
	r.deadline, r.waitEnd = now.Add(left), now.Add(waitLeft)
	r.RequestedWait = d.Wait.Microseconds()
	if r.Forwarded {
		d.serveForwarded()
	} else {
		d.serveClient()
	}
}

func (d *dispatcher) servesHere(route cluster.Route) bool {
	return route.Broker != nil || route.Leads && d.Route.Is(Steers)
}

// serveForwarded makes one attempt. The member that the client has called decides about another.
func (d *dispatcher) serveForwarded() {
	route := d.member.Route()
	d.giveUp = time.Now().Add(forwardedHold)
	for !d.servesHere(route) && route.Leader == 0 && d.await(route.Changed, forwardedHold) {
		route = d.member.Route()
	}
	if !d.servesHere(route) {
		d.refuse(engine.CodeNoLeader, cmp.Or(route.Why, "the lead is passing to another member"))
		return
	}
	d.serveWith(route.Broker)
}

// countBundleTime takes the time that a declined request has spent in a bundle off its deadline. It
// returns false if no time is left.
func (d *dispatcher) countBundleTime() bool {
	c := transport.Underlying(d.Ctx.Conn())
	if c == nil || c.Bundled.IsZero() {
		return true
	}
	d.deadline, d.waitEnd = d.deadline.Add(-time.Since(c.Bundled)), c.Bundled
	return time.Now().Before(d.deadline)
}

func (d *dispatcher) serveClient() {
	if !d.countBundleTime() {
		d.refuse(engine.CodeNoLeader, "the leader has not accepted the request in time")
		return
	}
	for {
		route := d.member.Route()
		why, pause := route.Why, MaxDeadline
		if d.servesHere(route) || route.Leader != 0 {
			why, pause = d.attempt(route), retryPause
			if !d.mustRepeat() {
				return
			}
			d.resetResponse()
		}
		if d.await(route.Changed, pause) {
			continue
		}
		if d.uncertain {
			d.refuse(engine.CodeOutcomeUnknown, "the leader was lost during the request, and now "+why)
		} else {
			d.refuse(engine.CodeNoLeader, why)
		}
		return
	}
}

// attempt sets a response. It returns what to tell the client if that response asks for another
// attempt and there is no time for one.
func (d *dispatcher) attempt(route cluster.Route) (why string) {
	if d.Server.Closing.Load() {
		d.waitEnd = time.Now()
	}
	if d.servesHere(route) {
		d.serveWith(route.Broker)
		return "this member has lost the lead"
	}
	d.Broker = nil
	switch err := d.forwardTo(route); {
	case err == nil:
	case errors.Is(err, transport.ErrAnswerLost):
		d.replaceResponse(answerLost(err))
	case errors.Is(err, transport.ErrTenancy) && !d.uncertain:
		d.fail(fasthttp.StatusForbidden, "forbidden", err.Error())
	case errors.Is(err, transport.ErrNoSlot) && !d.uncertain:
		d.refuse(engine.CodeRetry, err.Error())
	default:
		d.Code = string(engine.CodeNoLeader)
		return "the leader at " + route.Address + " cannot be reached: " + err.Error()
	}
	if d.Code == "" {
		return ""
	}
	return "the member at " + route.Address + " does not serve as the leader"
}

// mustRepeat reports whether the response of an attempt calls for another, and notes if the
// attempt may have had an effect.
func (d *dispatcher) mustRepeat() bool {
	switch engine.ErrorCode(d.Code) {
	case engine.CodeNoLeader:
		return true
	case engine.CodeOutcomeUnknown:
		d.uncertain = d.uncertain || d.Leases
		return d.Leases || d.Route.ReadsOnly()
	}
	return false
}

// serveWith runs the handler. It holds the response back until b has proved that it still leads
// and that the state which the handler saw is committed, unless the handler has waited for that.
func (d *dispatcher) serveWith(b *broker.Broker) {
	if d.Route.Is(Steers) { // b may be nil, and the response says nothing about its state
		d.serve(d.handler)
		return
	}
	if d.Server.Closing.Load() {
		b.StopWaiting() // it may have begun to serve after BeginShutdown
	}
	d.Broker, d.changed = b, false
	d.serve(d.handler)
	refused := d.Ctx.Response.StatusCode() >= fasthttp.StatusBadRequest
	if d.Route.Is(Awaits) && !refused || d.failedOpenly() {
		return
	}
	ctx, cancel := d.StatementContext()
	defer cancel()
	switch err := b.Confirm(ctx); {
	case err == nil:
	case refused && !d.changed && b.Retired():
		d.refuse(engine.CodeNoLeader, "this member has lost the lead")
	default:
		d.replaceResponse(err)
	}
}

// failedOpenly reports whether the response is an error that says nothing about the state.
func (r *Request) failedOpenly() bool {
	switch engine.ErrorCode(r.Code) {
	case engine.CodeNoLeader, engine.CodeOutcomeUnknown, engine.CodeTimeout, engine.CodeInternal:
		return true
	}
	return false
}

// forwardTo has the leader answer the request.
func (d *dispatcher) forwardTo(route cluster.Route) (err error) {
	now := time.Now()
	x := transport.Exchange{
		Origin: transport.Origin{
			Client: d.PeerAddress(), TimeLeft: d.deadline.Sub(now), WaitLeft: d.waitEnd.Sub(now), Token: d.tokenCheck(),
		},
		Ctx: d.Ctx, Memory: d.Memory, Method: d.Route.Method, ID: d.ID(), DialBy: d.holdEnd(now),
		Tenancy: d.Server.Tenancy,
	}
	if d.IsForeign() {
		x.Authorization, x.Lines = d.authorization(), d.Server.Dialect.Forwarded(d.Request)
	}
	if x.WaitLeft > 0 {
		x.Stopping = d.Server.stopping
		if d.Call != nil {
			x.Gone = d.Call.gone
		}
	}
	if d.Abandon != nil {
		if d.ClientGone() {
			d.Abandon(d.Request)
			return nil
		}
		gone, stop := d.WatchHangup()
		defer stop()
		x.Gone = gone
	}
	d.Code, err = d.member.poolFor(route).Do(&x)
	if err == nil || errors.Is(err, transport.ErrAnswerLost) {
		d.Server.Metrics.CountForwarded()
	} else {
		d.giveUp = x.DialBy // the time spent on connecting counts as waiting for a leader
	}
	// The leader takes this member's shutdown or silence for a hang-up, and then withholds messages that are
	// ready. During a shutdown the next attempt does not wait, so it is not interrupted.
	hasTime := time.Until(d.holdEnd(time.Now())) > retryPause
	if err == nil && x.WaitLeft > 0 && hasTime && d.Abandoned != nil && d.Abandoned(d.Request) && !d.ClientGone() {
		d.Code, d.uncertain = string(engine.CodeNoLeader), d.uncertain || d.Leases
	}
	return err
}

// holdEnd returns when the request stops waiting for a leader, if it has to wait now.
func (d *dispatcher) holdEnd(now time.Time) time.Time {
	if !d.giveUp.IsZero() {
		return d.giveUp
	}
	return now.Add(min(max(leaderHold, d.waitEnd.Sub(now)), d.deadline.Sub(now)))
}

// await waits until the route changes or pause has passed. It returns false if the request should
// not make another attempt.
func (d *dispatcher) await(changed <-chan struct{}, pause time.Duration) bool {
	now := time.Now()
	d.giveUp = d.holdEnd(now)
	stopping := d.Server.stopping
	if d.Server.Closing.Load() { // wait only as long as a handover takes
		stopping, d.giveUp = nil, now.Add(min(d.giveUp.Sub(now), transport.ForwardGrace))
	}
	var gone <-chan struct{}
	if d.Abandon != nil {
		watched, stop := d.WatchHangup()
		defer stop()
		gone = watched
	}
	timer := time.NewTimer(min(pause, d.giveUp.Sub(now)))
	defer timer.Stop()
	select {
	case <-gone:
		return false
	case <-changed:
	case <-stopping:
	case <-timer.C:
	}
	return time.Now().Before(d.giveUp)
}

func (d *dispatcher) refuse(code engine.ErrorCode, text string) {
	d.replaceResponse(&engine.Refusal{Code: code, Text: text})
}

func (d *dispatcher) replaceResponse(err error) {
	d.resetResponse()
	if d.Traits.Refuse != nil {
		d.Traits.Refuse(d.Request, err)
		return
	}
	d.Request.Refuse(err, d.Route.Operation)
}

// resetResponse discards all that an attempt has left in the request. It ends a streamed response.
func (r *Request) resetResponse() {
	r.Ctx.Response.Reset()
	r.Memory.Release()
	r.Ctx.Response.Header.SetNoDefaultContentType(true)
	r.Code, r.Unchanged, r.AuditDetails, r.Query.bad, r.notices, r.prioritiesOf = "", false, nil, nil, nil, ""
	r.AuditGroup = ""
}
