package streams

import (
	"cmp"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// QueryRegistered is the response to POST /streams/v1/queries (ST13).
type QueryRegistered struct {
	Success    bool   `json:"success"`
	ID         string `json:"query_id"`
	Name       string `json:"name"`
	ConfigHash string `json:"config_hash"`
	Fresh      bool   `json:"fresh"`
	Reset      bool   `json:"reset"`
}

// QueryConflict is that response if the query is registered with another hash (ST14).
type QueryConflict struct {
	Success bool   `json:"success"`
	ID      string `json:"query_id"`
	Name    string `json:"name"`
	Error   string `json:"error"`
}

var _ = Routes.Add("POST /streams/v1/queries", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(register), httpx.Awaits)

func register(r *httpx.Request) {
	req, err := decodeRegistration(r.JSONBody(), r.Top())
	if err != nil {
		r.BadRequest(err.Error())
		return
	}
	if !r.MayUse(req.Source) || req.Sink != "" && !r.MayUse(req.Sink) {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := r.Broker.RegisterStream(ctx, r.Tenant, req)
	switch {
	case err != nil:
		refuse(r, err, "register query")
	case out.Conflict:
		r.Code = string(broker.CodeConflict)
		r.Respond(fasthttp.StatusConflict, QueryConflict{false, out.ID.String(), req.Name, fmt.Sprintf(
			"config_hash mismatch: query %q is registered with other operators; send reset:true to discard its state, or use another name", req.Name)})
	default:
		r.Respond(fasthttp.StatusOK, QueryRegistered{true, out.ID.String(), req.Name, req.ConfigHash, out.Fresh, out.Reset})
	}
}

// decodeRegistration decodes a registration (ST10).
func decodeRegistration(body []byte, top httpx.Place) (req broker.StreamRegistration, err error) {
	var name, source, sink, hash, reset jsonscan.Value
	err = readObject(body, top, map[string]*jsonscan.Value{
		"name": &name, "source_queue": &source, "sink_queue": &sink, "config_hash": &hash, "reset": &reset,
	})
	if err != nil {
		return req, err
	}
	var errs [5]error
	req.Name, errs[0] = requiredName(name, "name")
	req.Source, errs[1] = requiredName(source, "source_queue")
	req.ConfigHash, errs[2] = requiredName(hash, "config_hash")
	req.Sink, errs[3] = optionalName(sink, "sink_queue")
	req.Reset, errs[4] = optionalBool(reset, "reset", false)
	return req, cmp.Or(errs[:]...)
}

// Default and maximum size of a page of queries.
const (
	listLimit    = 100
	maxListLimit = 1000
)

// streamQuery is one registered query.
type streamQuery struct {
	ID         string        `json:"id"`
	Name       string        `json:"name"`
	Source     string        `json:"sourceQueue"`
	Sink       *string       `json:"sinkQueue"`
	ConfigHash string        `json:"configHash"`
	Rows       int           `json:"rows"`
	Created    httpx.Instant `json:"createdAt"`
	Updated    httpx.Instant `json:"updatedAt"`
}

// QueriesPage is the response to GET /api/v1/resources/streams.
type QueriesPage struct {
	Queries   []streamQuery `json:"queries"`
	Truncated bool          `json:"truncated"`
	Next      *string       `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/resources/streams", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listQueries),
	httpx.Params("after limit:integer"))

func listQueries(r *httpx.Request) {
	after, limit := r.Query.Text("after", ""), min(max(r.Query.Int("limit", listLimit), 1), maxListLimit)
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	found, more, err := r.Broker.StreamQueries(ctx, r.Tenant, after, int(limit))
	if err != nil {
		refuse(r, err, "list queries")
		return
	}
	page := QueriesPage{Queries: make([]streamQuery, len(found)), Truncated: more}
	for i, q := range found {
		page.Queries[i] = streamQuery{q.ID.String(), q.Name, q.Source, nil, q.ConfigHash, q.Rows, httpx.InstantOf(r.Clock(), q.Created), httpx.InstantOf(r.Clock(), q.Updated)}
		if q.Sink != "" {
			page.Queries[i].Sink = &q.Sink
		}
	}
	if more {
		page.Next = &found[len(found)-1].Name
	}
	r.Respond(fasthttp.StatusOK, page)
}
