package sqs

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/engine"
)

// action is one operation of the API.
type action struct {
	name  string
	route httpx.Route
	form  httpx.Route // the route in the Query protocol
	// run writes the members of the result to c.out, or returns why it cannot.
	run func(c *call) error
}

// actions has every action by its name. Each is added beside its function.
var actions = map[string]*action{}

// add declares an action. Its result lets the call stand beside the function, as var _ = add(…).
func add(name string, level httpx.Level, run func(*call) error, options ...httpx.Option) struct{} {
	a := &action{name: name, run: run}
	a.route = httpx.DialectRoute("sqs."+name, level, a.serveJSON, options...)
	a.form = a.route
	a.form.Flags &^= httpx.FastPath
	actions[name] = a
	return struct{}{}
}

// frequent marks the actions on messages. An event loop may serve them, and they wait for the broker themselves.
const frequent = httpx.FastPath | httpx.Awaits

// entrance takes the requests whose head names no action. It admits any valid token, and the roles are checked
// once the body has named the action.
var entrance = httpx.DialectRoute("sqs", httpx.AnyToken, serveQuery)

// switchedOff tells an SDK why its request has no route. It would show nothing of queend's own error.
var switchedOff = httpx.DialectRoute("sqs", httpx.Public, func(r *httpx.Request) {
	refuse(r, notEnabled.with("The SQS API of this broker is off. Start it with QUEEN_SQS_ENABLED=true."))
})

// snsVersion is the parameter Version in the requests of SNS, which has the same Query protocol.
const snsVersion = "2010-03-31"

// call is a decoded request. A member of a cluster may make several attempts at it.
type call struct {
	*httpx.Request
	action *action
	in     input

	// Of one attempt.
	ctx    context.Context
	out    output
	change *httpx.Change // for the audit trail; nil if there is none
}

func callOf(r *httpx.Request) *call { return r.Decoded.(*call) }

func (c *call) endpoint() endpoint { return c.Server.Dialect.(*API).endpointOf(c.Request) }

// entryBuffers has empty room for the entries of a batch. No action uses them after its handler has returned.
var entryBuffers = sync.Pool{New: func() any { return new([maxBatchEntries]entry) }}

func (a *action) serveJSON(r *httpx.Request) {
	c, entries := &call{Request: r, action: a}, entryBuffers.Get().(*[maxBatchEntries]entry)
	c.in.entries = entries[:0]
	defer func() {
		clear(entries[:min(len(c.in.entries), maxBatchEntries)])
		entryBuffers.Put(entries)
	}()
	if err := c.in.readJSON(r.JSONBody()); err != nil {
		refuse(r, err)
		return
	}
	r.Decoded = c
	dispatch(r)
}

func serveQuery(r *httpx.Request) {
	if r.Ctx.IsGet() && !r.Query.Has("Action") {
		(&output{xml: true, buf: []byte("<UnknownOperationException/>")}).send(r, fasthttp.StatusNotFound)
		return
	}
	c := &call{Request: r}
	if err := c.readQuery(); err != nil {
		refuse(r, err)
		return
	}
	r.Decoded = c
	if r.Reroute(&c.action.form) {
		dispatch(r)
	}
}

// readQuery sets the input and the action of a request to the entrance.
func (c *call) readQuery() error {
	if speaksJSON(c.Request) {
		return unknownAction(bytes.TrimPrefix(requestHeader(c.Request, targetHeader), []byte("AmazonSQS.")))
	}
	if err := errors.Join(c.in.readForm(c.Ctx.URI().QueryString()), c.in.readForm(c.Body())); err != nil {
		return err
	}
	c.action = actions[string(c.in.action)]
	namesQueue := queuePath.Match(c.Ctx.URI().PathOriginal())
	switch name := string(c.in.action); {
	case string(c.in.version) == snsVersion:
		return unsupported.with("This broker does not support SNS.")
	case name == "":
		return missingAction.with("The request must contain the parameter Action.")
	case c.action == nil, c.Ctx.IsGet() && namesQueue && (name == "CreateQueue" || name == "ListQueues"):
		return unknownAction(c.in.action)
	case c.Ctx.IsGet() && !c.action.route.ReadsOnly() && (!isSigned(c.Request) || c.FromBrowser()): // it may be a link
		return unsupported.with("%s needs a POST, or a signed GET that is not from a browser.", name)
	}
	return nil
}

func unknownAction(name []byte) error {
	return invalidAction.with("The action %s is not valid for this endpoint.", name)
}

// dispatch has the leader run a decoded request.
var dispatch = httpx.WithBroker(func(r *httpx.Request) { callOf(r).attempt() })

func (c *call) attempt() {
	c.change = nil
	if c.Route.Is(httpx.Awaits) { // a timer of their own is too expensive for the frequent actions
		c.ctx = c.Server.Pushes.For(c.Request)
	} else {
		var cancel context.CancelFunc
		c.ctx, cancel = c.StatementContext()
		defer cancel()
	}
	c.beginResponse()
	c.conclude(c.action.run(c))
	if c.change != nil {
		c.AuditChanges([]httpx.Change{*c.change})
	}
}

// conclude ends the response of an action that has returned err.
func (c *call) conclude(err error) {
	switch {
	case err == nil:
		c.endResponse()
	case errors.Is(err, engine.ErrMustWait):
		c.MustWait = true
	default:
		refuse(c.Request, err)
	}
}

// confirm is for a frequent action that has no call of the broker to wait for, which httpx.Awaits requires.
func (c *call) confirm() error {
	if c.Batch != nil {
		return engine.ErrMustWait
	}
	return c.Broker.Confirm(c.ctx)
}
