package kvapi

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/kv"
)

var _ = Routes.Add("GET /api/v1/kv/:ns/*key", httpx.ReadOnly, httpx.ByHandler, keyHandler(kv.Get),
	httpx.FastPath|httpx.Awaits, httpx.FamilyKV, noQuery)
var _ = Routes.Add("PUT /api/v1/kv/:ns/*key", httpx.ReadWrite, httpx.ByHandler, keyHandler(kv.Put),
	httpx.FastPath|httpx.Awaits, httpx.FamilyKV, noQuery, httpx.Audit{Actions: "kv.put"})
var _ = Routes.Add("DELETE /api/v1/kv/:ns/*key", httpx.ReadWrite, httpx.ByHandler, keyHandler(kv.Delete),
	httpx.FastPath|httpx.Awaits, httpx.FamilyKV, noQuery, httpx.Audit{Actions: "kv.delete lock.release"})

func keyHandler(kind kv.Kind) httpx.Handler {
	return httpx.Plain(func(r *httpx.Request) { serveKey(r, kind) })
}

func serveKey(r *httpx.Request, kind kv.Kind) {
	ops := []kv.Op{{Kind: kind, Namespace: r.Param("ns"), Key: r.Rest()}}
	conditions := httpx.ETagOf(&r.Ctx.Request.Header)
	err := checkNoQuery(r)
	if err == nil && kind != kv.Get {
		err = readWrite(r, &ops[0], conditions)
	}
	if err != nil {
		r.Reject(err)
		return
	}
	out, ok := run(r, ops)
	if !ok {
		return
	}
	res := &out.Results[0]
	if kind == kv.Get && res.OK {
		r.SetHeader("ETag", tagOf(res.Row.Version))
	}
	status := 0
	if conditions != nil && (kind == kv.Get || !res.OK) { // an applied write has met them
		status = conditions.Check(tagOf(res.Row.Version))
	}
	switch {
	case status == fasthttp.StatusNotModified:
		r.Ctx.SetStatusCode(status)
	case status != 0:
		r.Reject(conditionFailed(r, res.Row.Version))
	case out.Lost >= 0:
		respondLost(r, &out)
	default:
		r.WriteJSON(200, func(dst []byte) []byte {
			return append(AppendResult(appendIndex(dst, 0), r.Clock(), &ops[0], res), '}')
		})
	}
}

// readWrite completes a put or a delete from the body and the conditions of its request (K25).
func readWrite(r *httpx.Request, op *kv.Op, conditions *httpx.Conditions) error {
	if conditions != nil {
		if conditions.FailsOpen() {
			return kvDialect.invalid("bad_request", `If-None-Match must be * or a list of versions in double quotes, such as "17"`)
		}
		op.If = func(version int64) bool { return conditions.Check(tagOf(version)) == 0 }
	}
	return decodeForPath(r.JSONBody(), r.Top(), op)
}

// tagOf returns the entity tag of a row, or "" for the version 0 of a missing row.
func tagOf(version int64) string {
	if version == 0 {
		return ""
	}
	return `"` + strconv.FormatInt(version, 10) + `"`
}

func conditionFailed(r *httpx.Request, version int64) *engine.Rejection {
	rejected := &engine.Rejection{
		Code: engine.CodePreconditionFailed, Reason: "absent", Detail: "If-Match does not hold: the key does not exist",
	}
	if version != 0 {
		rejected.Reason = "version"
		rejected.Detail = fmt.Sprintf("If-Match or If-None-Match does not hold: the ETag of the key is %s", tagOf(version))
	}
	match := r.Ctx.Request.Header.Peek(fasthttp.HeaderIfMatch)
	if len(match) > 0 && string(match) != "*" && !bytes.ContainsRune(match, '"') {
		rejected.Detail += "; the version in If-Match lacks its double quotes"
	}
	return rejected
}

// checkNoConditions is for a request that has no single key to which conditions could apply.
func checkNoConditions(r *httpx.Request) error {
	if httpx.ETagOf(&r.Ctx.Request.Header) == nil {
		return nil
	}
	const detail = `If-Match and If-None-Match have no effect here; give an operation the member "expect"`
	return kvDialect.invalid("bad_request", detail)
}
