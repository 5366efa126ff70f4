package api

import (
	"bytes"
	"errors"
	"math"

	"queend/api/jsonscan"
)

// leaseSeconds reads the body of an extend. Without the member seconds it is 60, whatever
// else the body is: SDKs send {}, [] or nothing. A fraction is rounded up, and less than 1
// means 1.
func leaseSeconds(r *request) (seconds int64, err error) {
	seconds = 60
	if !bytes.Contains(r.jsonBody(), []byte("seconds")) {
		return seconds, nil
	}
	err = r.readBody(true, func(key string, v jsonscan.Value) error {
		if key != "seconds" {
			return nil
		}
		n := parseDecimal(scalarText(v))
		if n == nil {
			return errors.New("seconds is not a number")
		}
		approximate, _ := n.Float64()
		seconds = int64(min(max(math.Ceil(approximate), 1), 1<<62))
		return nil
	})
	return seconds, err
}

// extendLease answers POST /api/v1/lease/:leaseId/extend (docs/rules.md, S4).
func extendLease(r *request) {
	id := r.param("leaseId")
	seconds, err := leaseSeconds(r)
	if err != nil {
		r.badBody(err)
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	renewed, earliest, err := r.broker.Extend(ctx, r.tenant, id, seconds)
	if err != nil {
		r.refuse(err, "renew")
		return
	}
	r.writeJSON(200, func(dst []byte) []byte {
		dst = appendString(append(dst, `{"leaseId":`...), id)
		dst = appendBool(dst, "success", renewed > 0)
		dst = appendInt(dst, "renewed", int64(renewed))
		for _, key := range []string{"newExpiresAt", "expiresAt", "lease_expires_at"} {
			if renewed == 0 {
				dst = appendNull(dst, key)
			} else {
				dst = appendTime(dst, key, earliest, layoutMicros)
			}
		}
		return append(dst, '}')
	})
}

// releaseLease answers DELETE /api/v1/lease/:leaseId (A6).
func releaseLease(r *request) {
	if !r.takesOnly() {
		return
	}
	id := r.param("leaseId")
	ctx, cancel := r.statementContext()
	defer cancel()
	released, err := r.broker.Release(ctx, r.tenant, id)
	if err != nil {
		r.refuse(err, "release")
		return
	}
	r.writeJSON(200, func(dst []byte) []byte {
		dst = appendString(append(dst, `{"leaseId":`...), id)
		dst = appendBool(dst, "success", released > 0)
		return append(appendInt(dst, "released", int64(released)), '}')
	})
}
