package kvapi

import (
	"strconv"
	"time"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/kv"
	"queend/internal/state"
)

// appendResults appends the answer to a batch of n operations. result appends the members of one
// element that follow its index.
func appendResults(dst []byte, n int, result func(dst []byte, i int) []byte) []byte {
	dst = httpx.AppendList(append(dst, `{"results":`...), n, func(dst []byte, i int) []byte {
		return append(result(appendIndex(dst, i), i), '}')
	})
	return append(dst, '}')
}

func appendIndex(dst []byte, i int) []byte {
	return strconv.AppendInt(append(dst, `{"index":`...), int64(i), 10)
}

// AppendResult appends the members of a result to an object that has others already.
func AppendResult(dst []byte, clock broker.Clock, op *kv.Op, res *kv.Result) []byte {
	dst = httpx.AppendText(dst, "op", string(op.Kind))
	switch op.Kind {
	case kv.Get:
		dst = httpx.AppendText(httpx.AppendBool(dst, "found", res.OK), "key", op.Key)
		if res.OK {
			dst = appendRowFields(dst, clock, &res.Row, appendTime)
		}
		return dst
	case kv.GetMany:
		dst = httpx.AppendTexts(appendRows(dst, clock, res.Rows), "missing", res.Missing)
		return httpx.AppendBool(dst, "truncated", res.Truncated)
	case kv.GetPrefix:
		return appendNextPage(appendRows(dst, clock, res.Rows), &res.Page)
	}
	dst = httpx.AppendBool(dst, "applied", res.OK)
	if !res.OK {
		dst = httpx.AppendText(dst, "reason", res.Reason)
	}
	dst = httpx.AppendText(dst, "key", op.Key)
	if op.Kind != kv.Check || !res.OK {
		dst = appendValue(dst, res.Row.Value)
	}
	return httpx.AppendInt(dst, "version", res.Row.Version)
}

// AppendLost appends the members that describe a failed required precondition (K16).
func AppendLost(dst []byte, failedIndex int, res *kv.Result) []byte {
	dst = httpx.AppendInt(dst, "failedIndex", int64(failedIndex))
	dst = httpx.AppendText(dst, "kvReason", res.Reason)
	return appendValue(httpx.AppendInt(dst, "version", res.Row.Version), res.Row.Value)
}

func appendValue(dst []byte, value string) []byte {
	if value == "" {
		return httpx.AppendNull(dst, "value")
	}
	return append(httpx.AppendKey(dst, "value"), value...)
}

func appendRows(dst []byte, clock broker.Clock, rows []state.Row) []byte {
	return httpx.AppendList(httpx.AppendKey(dst, "rows"), len(rows), func(dst []byte, i int) []byte {
		return append(appendRowFields(openRow(dst, &rows[i]), clock, &rows[i], appendTime), '}')
	})
}

func openRow(dst []byte, row *state.Row) []byte {
	return httpx.AppendString(append(dst, `{"key":`...), row.Name)
}

// appendRowFields appends the members that follow the key. A row of a page of keys has no value.
func appendRowFields(dst []byte, clock broker.Clock, row *state.Row, appendTime func(dst []byte, key string, at int64) []byte) []byte {
	if row.Value != "" {
		dst = appendValue(dst, row.Value)
	}
	dst = appendTime(httpx.AppendInt(dst, "version", row.Version), "expiresAt", clock.Wall(row.Expires))
	return appendTime(dst, "updatedAt", clock.Wall(row.Updated))
}

// appendTime writes null for the expiry of a row that is kept forever.
func appendTime(dst []byte, key string, at int64) []byte {
	if at == state.Never {
		return httpx.AppendNull(dst, key)
	}
	return time.UnixMicro(at).UTC().AppendFormat(httpx.AppendKey(dst, key), `"`+kv.TimeLayout+`"`)
}

// appendListedTime is appendTime in the layout of the listing.
func appendListedTime(dst []byte, key string, at int64) []byte {
	if at == state.Never {
		return httpx.AppendNull(dst, key)
	}
	return httpx.AppendTime(dst, key, at, wire.LayoutMicros)
}

// appendNextPage appends what a client needs to ask for the next page (K21).
func appendNextPage(dst []byte, p *kv.Page) []byte {
	dst = httpx.AppendBool(dst, "truncated", p.Truncated)
	if !p.Truncated {
		return httpx.AppendNull(dst, "nextAfter")
	}
	return httpx.AppendText(dst, "nextAfter", p.NextAfter())
}
