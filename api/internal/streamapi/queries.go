package streamapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/stream"
)

// queryRegistered is the response to POST /streams/v1/queries (ST13).
type queryRegistered struct {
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

// queryBody keeps its members undecoded, because the rules fix the order in which they are checked (ST10).
type queryBody struct {
	Name       jsonscan.Value `json:"name" schema:"string"`
	Source     jsonscan.Value `json:"source_queue" schema:"string"`
	Sink       jsonscan.Value `json:"sink_queue,omitempty" schema:"string"`
	ConfigHash jsonscan.Value `json:"config_hash" schema:"string"`
	Reset      jsonscan.Value `json:"reset,omitempty" schema:"boolean"`
}

var _ = Routes.Add("POST /streams/v1/queries", httpx.ReadWrite, httpx.ByHandler,
	httpx.Answer("register query", register).Reading(queryBody{}), httpx.Awaits)

func register(_ context.Context, r *httpx.Request) (*queryRegistered, error) {
	req, err := decodeRegistration(r.JSONBody(), r.Top())
	if err != nil {
		return nil, httpx.Invalid(err.Error())
	}
	if !r.MayUse(req.Source) || req.Sink != "" && !r.MayUse(req.Sink) {
		return nil, httpx.ErrResponded
	}
	ctx, cancel := r.StatementContext() // the time for decoding does not count
	defer cancel()
	out, err := r.Broker.Streams.Register(ctx, r.Tenant, req)
	switch {
	case err != nil:
		return nil, err
	case out.Conflict:
		r.Code = string(engine.CodeConflict)
		return nil, r.Fail(fasthttp.StatusConflict, QueryConflict{false, out.ID.String(), req.Name, fmt.Sprintf(
			"config_hash mismatch: query %q is registered with other operators; send reset:true to discard its state, or use another name", req.Name)})
	}
	return &queryRegistered{true, out.ID.String(), req.Name, req.ConfigHash, out.Fresh, out.Reset}, nil
}

func decodeRegistration(body []byte, top httpx.Place) (req stream.Registration, err error) {
	var b queryBody
	if err := top.Decode(body, &b, false); err != nil {
		return req, bodyError(body, err)
	}
	var errs [5]error
	req.Name, errs[0] = requiredName(b.Name, "name")
	req.Source, errs[1] = requiredName(b.Source, "source_queue")
	req.ConfigHash, errs[2] = requiredName(b.ConfigHash, "config_hash")
	req.Sink, errs[3] = optionalName(b.Sink, "sink_queue")
	req.Reset, errs[4] = optionalBool(b.Reset, "reset", false)
	return req, cmp.Or(errs[:]...)
}

var _ = Routes.Add("GET /api/v1/resources/streams", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("list queries", listQueries), httpx.Params("after limit:integer"))

func listQueries(ctx context.Context, r *httpx.Request) (*wire.QueriesPage, error) {
	after, limit := r.Query.Text("after", ""), r.Query.Limit(100, 1000)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	found, more, err := r.Broker.Streams.Queries(ctx, r.Tenant, after, limit)
	if err != nil {
		return nil, err
	}
	page := wire.QueriesPage{Queries: make([]wire.StreamQuery, len(found)), Truncated: more}
	for i, q := range found {
		page.Queries[i] = wire.StreamQuery{
			ID: q.ID.String(), Name: q.Name, SourceQueue: q.Source, ConfigHash: q.ConfigHash, Rows: q.Rows,
			CreatedAt: httpx.InstantOf(r.Clock(), q.Created), UpdatedAt: httpx.InstantOf(r.Clock(), q.Updated),
		}
		if q.Sink != "" {
			page.Queries[i].SinkQueue = &q.Sink
		}
	}
	if more {
		page.NextAfter = &found[len(found)-1].Name
	}
	return &page, nil
}
