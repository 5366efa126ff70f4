package kvapi

import (
	"cmp"
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/kv"
)

var _ = Routes.Add("POST /api/v1/kv", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(serveBatch),
	httpx.FastPath|httpx.Awaits, httpx.FamilyKV, httpx.Audit{Actions: "kv.put kv.incr kv.delete lock.release"})

func serveBatch(r *httpx.Request) {
	maxOps, maxKeys := r.Broker.KV.Limits(false)
	ops, err := decodeBatch(r.JSONBody(), r.Top(), maxOps, maxKeys)
	if err = cmp.Or(err, checkNoConditions(r)); err != nil {
		r.Reject(err)
		return
	}
	switch out, ok := run(r, ops); {
	case !ok:
	case out.Lost >= 0:
		respondLost(r, &out)
	default:
		r.WriteJSON(200, func(dst []byte) []byte {
			return appendResults(dst, len(ops), func(dst []byte, i int) []byte { return AppendResult(dst, r.Clock(), &ops[i], &out.Results[i]) })
		})
	}
}

// noQuery is for the routes that call checkNoQuery.
var noQuery = httpx.BadQuery(func(mistake error) error { return kvDialect.invalid("no_query_string", mistake.Error()) })

// checkNoQuery refuses a query string, so that a condition in it is not silently ignored.
func checkNoQuery(r *httpx.Request) error {
	if len(r.Ctx.URI().QueryString()) > 0 {
		return kvDialect.invalid("no_query_string", "this route takes no query string")
	}
	return nil
}

// run carries out operations. If ok is false it has set the response, or r.MustWait.
func run(r *httpx.Request, ops []kv.Op) (out kv.Outcome, ok bool) {
	if !MayUse(r, ops) || !Reserve(r, ops) {
		return out, false
	}
	call, audited := r.Broker.KV.Run, hasAudited(r, ops)
	if r.Batch != nil {
		if audited { // its entry waits for a commit of its own
			r.MustWait = true
			return out, false
		}
		call = r.Batch.KV
	}
	out, err := call(r.Server.Statements.For(r), r.Tenant, ops)
	r.MustWait = err == engine.ErrMustWait
	if err != nil && !r.MustWait {
		r.Reject(err)
	}
	recorded := !audited || r.AuditChanges(Changes(r, ops, &out, err))
	return out, err == nil && recorded
}

// The sizes of values are known only after a call, when it is too late to refuse it. So it is charged for large ones.
const (
	largeValue   = 64 << 10
	sharedValues = 64 // that fit into what getMany and getPrefix may read together
)

// Reserve is Request.Reserve for the values that operations may return.
func Reserve(r *httpx.Request, ops []kv.Op) bool {
	var single, shared int64
	for i := range ops {
		op := &ops[i]
		if op.Kind != kv.Put || op.Expect != nil {
			single++
		}
		shared += int64(len(op.Keys)) + min(max(op.Limit, 0), sharedValues)
	}
	values := single + min(shared, sharedValues)
	return values <= 1 || r.Reserve(values*largeValue)
}

// respondLost reports a required precondition that has failed (K16).
func respondLost(r *httpx.Request, out *kv.Outcome) {
	r.WriteJSON(200, func(dst []byte) []byte {
		return append(AppendLost(append(dst, `{"ok":false,"reason":"kv_precondition"`...), out.Lost, &out.Results[out.Lost]), '}')
	})
}

var _ = Routes.Add("POST /api/v1/resources/kv/list", httpx.ReadOnly, httpx.ByHandler, httpx.Plain(listKeys),
	httpx.Bulky, httpx.FamilyKV, noQuery)

func listKeys(r *httpx.Request) {
	q, err := decodeListing(r.JSONBody(), r.Top())
	if err = cmp.Or(checkNoQuery(r), err); err != nil {
		r.Reject(err)
		return
	}
	if scope := r.Scope(); q.Namespace == kv.LockNamespace && !allowsNamespace(scope, q.Namespace) {
		q.Keep = func(key string) bool { return allowsPermit(scope, key) }
	} else if !r.MayUseNamed("namespace", q.Namespace) {
		return
	}
	page, now, err := r.Broker.KV.List(r.Server.Statements.For(r), r.Tenant, q)
	if err != nil {
		r.Reject(err)
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		size := 0
		dst = httpx.AppendList(append(dst, `{"rows":`...), len(page.Rows), func(dst []byte, i int) []byte {
			row := &page.Rows[i]
			size, dst = size+len(row.Value), appendRowFields(openRow(dst, row), r.Clock(), row, appendListedTime)
			if q.IncludeExpired {
				dst = httpx.AppendBool(dst, "expired", !row.Live(now))
			}
			return append(dst, '}')
		})
		return append(httpx.AppendInt(appendNextPage(dst, &page), "bytes", int64(size)), '}')
	})
}

var _ = Routes.Add("GET /api/v1/resources/kv/namespaces", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listNamespaces),
	httpx.FamilyKV)

func listNamespaces(r *httpx.Request) {
	if err := checkNoQuery(r); err != nil {
		r.Reject(err)
		return
	}
	b, tenant, scope := r.Broker, r.Tenant, r.Scope()
	r.Stream("kv", func(ctx context.Context, o *httpx.Output) error {
		all, err := b.KV.Namespaces(ctx, tenant)
		if err != nil {
			return err
		}
		o.Text(`{"namespaces":[`)
		for ns := range all {
			if !allowsNamespace(scope, ns.Name) {
				continue
			}
			if err := o.Next(); err != nil {
				return err
			}
			o.Value(wire.KeyCount{Name: ns.Name, Keys: ns.Keys})
		}
		o.Text("]}")
		return nil
	})
}
