package data

import (
	"bytes"
	"context"
	"errors"
	"math"

	"queend/api/internal/httpx"
)

type extendBody struct {
	Seconds leaseSeconds `json:"seconds,omitempty"`
}

// leaseSeconds is rounded up, and is at least 1.
type leaseSeconds int64

func (s *leaseSeconds) Decode(f httpx.Field) error {
	n := httpx.ParseDecimal(httpx.ScalarText(f.Value))
	if n == nil {
		return errors.New("seconds is not a number")
	}
	approximate, _ := n.Float64()
	*s = leaseSeconds(min(max(math.Ceil(approximate), 1), 1<<62))
	return nil
}

var _ = Routes.Add("POST /api/v1/lease/:leaseId/extend", httpx.ReadWrite, httpx.ByPath,
	httpx.Answer("renew", extendLease).Reading(extendBody{}), httpx.Awaits|httpx.OptionalBody)

// extendLease follows docs/rules/rules.md, S4.
func extendLease(_ context.Context, r *httpx.Request) (httpx.Appended, error) {
	id := r.Param("leaseId")
	body := extendBody{Seconds: 60}
	if !bytes.Contains(r.JSONBody(), []byte("seconds")) { // any such body will do, since SDKs send {}, [] or nothing
		r.IgnoreBody(nil)
	} else if err := r.Decode(&body); err != nil {
		return nil, err
	}
	ctx, cancel := r.StatementContext() // the time for decoding does not count
	defer cancel()
	renewed, earliest, err := r.Broker.Extend(ctx, r.Tenant, id, int64(body.Seconds))
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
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
	}, nil
}

var _ = Routes.Add("DELETE /api/v1/lease/:leaseId", httpx.ReadWrite, httpx.ByPath,
	httpx.Answer("release", releaseLease), httpx.Strict)

// releaseLease follows rule A6.
func releaseLease(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	id := r.Param("leaseId")
	released, err := r.Broker.Release(ctx, r.Tenant, id)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
		dst = httpx.AppendString(append(dst, `{"leaseId":`...), id)
		dst = httpx.AppendBool(dst, "success", released > 0)
		return append(httpx.AppendInt(dst, "released", int64(released)), '}')
	}, nil
}
