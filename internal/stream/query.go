package stream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/state"
)

// maxFieldBytes bounds each text of a registration.
const maxFieldBytes = 1024

// Query is a registered query (ST6). It is stored as JSON, and like the options of a queue it is not
// encrypted.
type Query struct {
	ID         queend.ID `json:"-"`
	Name       string    `json:"name"`
	Source     string    `json:"source"`
	Sink       string    `json:"sink"` // "": none
	ConfigHash string    `json:"hash"`
	Created    int64     `json:"created"`
	Updated    int64     `json:"updated"`
	// Generation is the timestamp of the record that created or last reset the query. No two records
	// have the same.
	Generation int64 `json:"generation"`
}

// storedQuery is a Query with what the broker knows of its runners (ST46).
type storedQuery struct {
	Query
	LastAck  queueGroup `json:"lastAck,omitzero"`
	HasAcked bool       `json:"hasAcked,omitzero"` // since its last registration
}

// queueGroup names a group of a queue.
type queueGroup struct {
	Queue string `json:"queue"`
	Group string `json:"group"`
}

// asRow returns the key and the value under which the query is stored.
func (q *storedQuery) asRow(tenant queend.ID) (state.Key, kv.Sealed, error) {
	value, err := json.Marshal(q)
	return state.Key{Tenant: tenant, Space: querySpace, Name: q.ID.String()}, kv.Sealed{Value: string(value)}, err
}

func (q *Query) allowedBy(scope queend.Scope) bool {
	return scope.Allows(q.Source) && (q.Sink == "" || scope.Allows(q.Sink))
}

// findQuery returns the query with an id, or nil if there is none.
func findQuery(rows state.View[state.Row], tenant queend.ID, id string) (*storedQuery, error) {
	parsed, malformed := queend.ParseID(id)
	row, found := rows.Get(state.Key{Tenant: tenant, Space: querySpace, Name: parsed.String()})
	if malformed != nil || !found {
		return nil, nil //nolint:nilerr // a malformed id names no query
	}
	q := &storedQuery{Query: Query{ID: parsed}}
	if err := json.Unmarshal([]byte(row.Value), q); err != nil {
		return nil, fmt.Errorf("query %v: %w", parsed, err)
	}
	return q, nil
}

// useQuery is findQuery for a caller, who gets ErrScope if the query is outside its scope.
func useQuery(scope queend.Scope, rows state.View[state.Row], tenant queend.ID, id string) (*storedQuery, error) {
	q, err := findQuery(rows, tenant, id)
	if q != nil && !q.allowedBy(scope) {
		return nil, ErrScope
	}
	return q, err
}

// idIn returns the query id that a row of nameSpace holds as a JSON string.
func idIn(row state.Row) string { return strings.Trim(row.Value, `"`) }

// Registration asks to create or update a query.
type Registration struct {
	Name, Source, Sink, ConfigHash string
	Reset                          bool // discard the state if the hash has changed
}

// Registered is the outcome of a registration (ST12).
type Registered struct {
	ID       queend.ID
	Fresh    bool // the query is new
	Reset    bool // its state was discarded
	Conflict bool // it has another hash, and nothing has changed
}

// Register creates or updates a query, and returns once that is durable. The caller has checked the
// new queues against its scope.
func (svc *Service) Register(ctx context.Context, tenant queend.ID, req Registration) (out Registered, err error) {
	err = cmp.Or(checkField("name", req.Name), checkField("source_queue", req.Source),
		checkField("config_hash", req.ConfigHash), checkField("sink_queue", req.Sink))
	if err != nil {
		return out, err
	}
	svc.engine.Locked(func() { out, err = svc.register(ctx, tenant, req) })
	if full, ok := errors.AsType[*engine.Rejection](err); ok {
		return out, engine.Refuse(engine.CodeStorageFull, full.Detail)
	}
	return out, cmp.Or(err, svc.engine.AwaitAll(ctx))
}

func checkField(name, text string) error {
	if len(text) > maxFieldBytes {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("%s is longer than %d bytes", name, maxFieldBytes))
	}
	return nil
}

// register plans and commits a registration. The caller holds the lock.
func (svc *Service) register(ctx context.Context, tenant queend.ID, req Registration) (out Registered, err error) {
	rec, rows := svc.engine.Begin(), svc.state.Rows.View
	w := svc.rows.NewWriter(rec)
	nameKey := state.Key{Tenant: tenant, Space: nameSpace, Name: req.Name}
	named, _ := rows.Get(nameKey)
	q, err := useQuery(engine.ScopeOf(ctx), rows, tenant, idIn(named))
	switch {
	case err != nil:
		return out, err
	case q == nil:
		q = &storedQuery{Query: Query{
			ID: svc.engine.MintID(w.Now()), Name: req.Name, Created: w.Now(), Generation: w.Now(),
		}}
		w.Set(nameKey, kv.Sealed{Value: `"` + q.ID.String() + `"`}, state.Never)
		out.Fresh = true
	case q.ConfigHash == req.ConfigHash:
	case !req.Reset:
		return Registered{ID: q.ID, Conflict: true}, nil
	default:
		w.Set(discardedKey(tenant, q.Generation), kv.Sealed{Value: "null"}, state.Never)
		q.Generation, out.Reset = w.Now(), true
	}
	if q.Source != req.Source {
		q.LastAck = queueGroup{} // the query may be retired, and its group left to other consumers
	}
	out.ID, q.Source, q.Sink, q.ConfigHash, q.Updated = q.ID, req.Source, req.Sink, req.ConfigHash, w.Now()
	q.HasAcked = false // the runner that registers may have another group
	key, value, err := q.asRow(tenant)
	if err != nil {
		return out, err
	}
	w.Set(key, value, state.Never)
	if out.Fresh { // a full store must not refuse the reset that would make room
		err = cmp.Or(w.Check(), svc.engine.Disk.Refusal())
	}
	if err == nil {
		svc.engine.Commit(rec)
		svc.announceSource(tenant, q)
	}
	return out, err
}

// Listed is a query with the number of its state rows.
type Listed struct {
	Query
	Rows int
}

// Queries returns up to limit queries of the caller's scope whose names sort after a name, and
// whether there are more.
func (svc *Service) Queries(ctx context.Context, tenant queend.ID, after string, limit int) (page []Listed, more bool, err error) {
	rows, _, err := svc.durableRows(ctx)
	if err != nil {
		return nil, false, err
	}
	for named := range rows.WithPrefix(state.Key{Tenant: tenant, Space: nameSpace}, after) {
		switch q, err := useQuery(engine.ScopeOf(ctx), rows, tenant, idIn(named)); {
		case ctx.Err() != nil:
			return nil, false, engine.ErrReadDeadline
		case errors.Is(err, ErrScope):
		case err != nil:
			return nil, false, err
		case len(page) == limit:
			return page, true, nil
		case q != nil:
			all := generationKey(tenant, q.Generation)
			page = append(page, Listed{q.Query, rows.Count(all) - rows.Count(markerKey(all))})
		}
	}
	return page, false, nil
}

// durableRows returns the rows as they are now and the timestamp of the last record, once that is
// durable. The rows need no lock.
func (svc *Service) durableRows(ctx context.Context) (rows state.View[state.Row], timestamp int64, err error) {
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rows, timestamp, lsn = svc.state.Rows.Frozen(), svc.state.LastTimestamp, svc.engine.Log.Last()
	})
	return rows, timestamp, svc.engine.Await(ctx, lsn)
}
