package data

import (
	"bytes"
	"errors"
	"math"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// leaseSeconds reads the body of an extend. Without the member "seconds" the result is 60 for any
// body, since SDKs send {}, [] or nothing. It is rounded up, and is at least 1.
func leaseSeconds(r *httpx.Request) (seconds int64, err error) {
	seconds = 60
	if !bytes.Contains(r.JSONBody(), []byte("seconds")) {
		r.IgnoreBody(nil)
		return seconds, nil
	}
	err = r.ReadBody(true, func(key string, v jsonscan.Value) error {
		if key != "seconds" {
			return httpx.ErrUnknown
		}
		n := httpx.ParseDecimal(httpx.ScalarText(v))
		if n == nil {
			return errors.New("seconds is not a number")
		}
		approximate, _ := n.Float64()
		seconds = int64(min(max(math.Ceil(approximate), 1), 1<<62))
		return nil
	})
	return seconds, err
}

var _ = Routes.Add("POST /api/v1/lease/:leaseId/extend", httpx.ReadWrite, httpx.ByPath, httpx.Plain(extendLease),
	httpx.Awaits)

// extendLease follows docs/rules/rules.md, S4.
func extendLease(r *httpx.Request) {
	id := r.Param("leaseId")
	seconds, err := leaseSeconds(r)
	if err != nil {
		r.BadBody(err)
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	renewed, earliest, err := r.Broker.Extend(ctx, r.Tenant, id, seconds)
	if err != nil {
		r.Refuse(err, "renew")
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		dst = httpx.AppendString(append(dst, `{"leaseId":`...), id)
		dst = httpx.AppendBool(dst, "success", renewed > 0)
		dst = httpx.AppendInt(dst, "renewed", int64(renewed))
		for _, key := range []string{"newExpiresAt", "expiresAt", "lease_expires_at"} {
			if renewed == 0 {
				dst = httpx.AppendNull(dst, key)
			} else {
				dst = httpx.AppendTime(dst, key, r.Clock().Wall(earliest), httpx.LayoutMicros)
			}
		}
		return append(dst, '}')
	})
}

var _ = Routes.Add("DELETE /api/v1/lease/:leaseId", httpx.ReadWrite, httpx.ByPath, httpx.Plain(releaseLease))

// releaseLease follows rule A6.
func releaseLease(r *httpx.Request) {
	if !r.TakesOnly() {
		return
	}
	id := r.Param("leaseId")
	ctx, cancel := r.StatementContext()
	defer cancel()
	released, err := r.Broker.Release(ctx, r.Tenant, id)
	if err != nil {
		r.Refuse(err, "release")
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		dst = httpx.AppendString(append(dst, `{"leaseId":`...), id)
		dst = httpx.AppendBool(dst, "success", released > 0)
		return append(httpx.AppendInt(dst, "released", int64(released)), '}')
	})
}
