// Package sqs serves the API of Amazon SQS (docs/rules/sqs-rules.md). It only translates: the broker keeps
// all state, and package httpx checks tokens and passes requests on to the leader.
//
// A request takes this way:
//
//	sqs.go                      recognizes it, and finds its token and the endpoint that it has called
//	actions.go                  picks the action, which has a route of its own for roles and metrics
//	readjson.go, readquery.go   decode either protocol into an input (input.go)
//	queues.go, tags.go, policy.go, send.go, receive.go, settle.go, movetasks.go   are the actions
//	output.go, errors.go        write the response in the request's protocol
//
// The actions share attributes.go (those of a queue), message.go (how a message is stored), batch.go and
// handle.go (receipt handles).
package sqs

import (
	"bytes"
	"cmp"
	"net/url"
	"regexp"
	"strings"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

// API is the httpx.Dialect of SQS.
type API struct {
	// Enabled says whether clients may call this process. A leader serves what other members pass on in any case.
	Enabled bool
	URL     string // the base of queue URLs, without a final slash; "" means the scheme and Host of the request
	Account string // "" means defaultAccount
}

const (
	defaultAccount = "000000000000"
	defaultRegion  = "us-east-1"

	targetHeader = "X-Amz-Target" // names the action in the JSON protocol
	// traceIDHeader is where SDKs that trace their calls put what becomes AWSTraceHeader (SQ24).
	traceIDHeader = "X-Amzn-Trace-Id"
	// endpointHeader carries an endpoint to the leader. A client's header of that name is not passed on.
	endpointHeader = "X-Queen-Sqs"
)

func requestHeader(r *httpx.Request, name string) []byte {
	return r.Ctx.Request.Header.PeekCanonical([]byte(name))
}

// speaksJSON reports whether a request uses the JSON protocol. Only that takes the fast path, where a response may
// be written when the head is gone.
func speaksJSON(r *httpx.Request) bool {
	return r.Route != nil && r.Route.Is(httpx.FastPath) || hasTarget(r)
}

func hasTarget(r *httpx.Request) bool {
	return r.Ctx.IsPost() && len(requestHeader(r, targetHeader)) > 0
}

// acceptsJSON reports whether a request of the Query protocol asks for its response in JSON (SQ7).
func acceptsJSON(r *httpx.Request) bool {
	return bytes.HasPrefix(requestHeader(r, "Accept"), []byte(plainJSONType))
}

// Route returns the route of an SQS request, or nil for any other (SQ2, SQ6).
func (a *API) Route(r *httpx.Request) *httpx.Route {
	switch {
	case r.Forwarded && len(requestHeader(r, endpointHeader)) == 0:
		return nil
	case r.Forwarded || a.Enabled:
	case r.Ctx.IsPost() && bytes.Contains(requestHeader(r, "Authorization"), []byte("/sqs/aws4_request")):
		return &switchedOff
	default:
		return nil
	}
	if hasTarget(r) {
		name, ours := bytes.CutPrefix(requestHeader(r, targetHeader), []byte("AmazonSQS."))
		if action := actions[string(name)]; ours && action != nil {
			return &action.route
		}
		return &entrance
	}
	path := r.Ctx.URI().PathOriginal()
	switch atRoot := len(path) <= len("/"); {
	case !r.Ctx.IsPost() && !r.Ctx.IsGet():
	case atRoot && (r.Ctx.IsPost() || r.Query.Has("Action")), queuePath.Match(path):
		return &entrance
	}
	return nil
}

var queuePath = regexp.MustCompile(`/\d{12}/[^/]+/?$`)

// Token returns the session token, or else the access key id (SQ9). A header without one is taken as on any route.
func (*API) Token(r *httpx.Request) string {
	if token := requestHeader(r, "X-Amz-Security-Token"); len(token) > 0 {
		return string(token)
	}
	if id, _, signed := credential(r); signed && !r.Forwarded { // a member forwards the token that it has found
		return string(id)
	}
	return string(requestHeader(r, "Authorization"))
}

// credential reads Credential=<id>/<date>/<region>/… in the Authorization header of a signed request.
func credential(r *httpx.Request) (id, region []byte, signed bool) {
	_, rest, signed := bytes.Cut(requestHeader(r, "Authorization"), []byte("Credential="))
	id, rest, _ = bytes.Cut(rest, []byte("/"))
	_, rest, _ = bytes.Cut(rest, []byte("/"))
	region, _, _ = bytes.Cut(rest, []byte("/"))
	return id, region, signed && len(id) > 0
}

func isSigned(r *httpx.Request) bool {
	_, _, signed := credential(r)
	return signed || r.Query.Has("X-Amz-Signature")
}

const maxTraceBytes = 1024

// traceOf returns the trace of a request, or nil. It ignores one that cannot be stored, which must not fail a send.
func traceOf(r *httpx.Request) []byte {
	if trace := requestHeader(r, traceIDHeader); len(trace) > 0 && len(trace) <= maxTraceBytes && isAllowed(trace) {
		return trace
	}
	return nil
}

// Forwarded returns the header lines that the leader needs. They describe the endpoint as this member sees it, so
// that a response does not depend on the settings of the member that leads.
func (a *API) Forwarded(r *httpx.Request) string {
	e := a.endpointOf(r)
	lines := "\r\n" + endpointHeader + ": " + e.account + " " + e.region + " " + e.base
	if speaksJSON(r) {
		lines += "\r\n" + targetHeader + ": " + string(requestHeader(r, targetHeader))
	} else if acceptsJSON(r) {
		lines += "\r\nAccept: " + plainJSONType
	}
	if trace := traceOf(r); trace != nil {
		lines += "\r\n" + traceIDHeader + ": " + string(trace)
	}
	return lines
}

// Finish gives a response the request id, and one of another layer the shape of SQS.
func (*API) Finish(r *httpx.Request) {
	r.SetHeader("X-Amzn-Requestid", r.ID())
	switch head := &r.Ctx.Response.Header; {
	case head.StatusCode() == fasthttp.StatusNoContent: // from data.AbandonPoll
		empty := call{Request: r, action: actions["ReceiveMessage"]}
		empty.beginResponse()
		empty.endResponse()
	case string(head.ContentType()) == plainJSONType:
		writeFault(r, translate(r))
	}
}

// endpoint has the parts of the queue URLs and ARNs that a client gets (SQ3, SQ4).
type endpoint struct{ account, region, base string }

var regionName = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)

func (a *API) endpointOf(r *httpx.Request) (e endpoint) {
	if r.Forwarded {
		var rest string
		e.account, rest, _ = strings.Cut(string(requestHeader(r, endpointHeader)), " ")
		e.region, e.base, _ = strings.Cut(rest, " ")
		return e
	}
	e = endpoint{account: cmp.Or(a.Account, defaultAccount), region: defaultRegion, base: a.URL}
	if _, region, _ := credential(r); regionName.Match(region) {
		e.region = string(region)
	}
	if e.base == "" {
		e.base = r.Scheme() + "://" + cmp.Or(string(r.Ctx.Request.Header.Host()), "localhost")
	}
	return e
}

func (e endpoint) url(queue string) string {
	return e.base + "/" + e.account + "/" + url.PathEscape(queue)
}

func (e endpoint) arn(queue string) string {
	return "arn:aws:sqs:" + e.region + ":" + e.account + ":" + queue
}

// queueOfURL returns the last part of a queue URL.
func queueOfURL(text []byte) string {
	text = bytes.TrimSuffix(text, []byte("/"))
	last := string(text[bytes.LastIndexByte(text, '/')+1:])
	if name, err := url.PathUnescape(last); err == nil {
		return name
	}
	return last
}

// queueOfARN returns the last part of an ARN, or "" if text is none.
func queueOfARN(text string) string {
	if parts := strings.SplitN(text, ":", 6); len(parts) == 6 && parts[0] == "arn" {
		return parts[5]
	}
	return ""
}
