package data

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/queue/consume"
)

type extendBody struct {
	Seconds    leaseSeconds `json:"seconds,omitempty"`
	Partitions partitionIDs `json:"partitionIds,omitempty" schema:"strings"`
}

// partitionIDs is not nil if it was sent.
type partitionIDs []queend.ID

var errPartitionIDs = errors.New("partitionIds must be an array of at most 100000 partition ids")

func (ids *partitionIDs) Decode(f httpx.Field) error {
	const most = 100_000 // the jobs of one pop
	if f.Value.Kind != jsonscan.Array {
		return errPartitionIDs
	}
	*ids = partitionIDs{}
	return httpx.ReadArray(new(f.Value.Scanner()), most, errPartitionIDs, func(_ int, v jsonscan.Value) error {
		var text string
		if httpx.ReadText(f.Key, v, &text) != nil {
			return errPartitionIDs
		}
		id, err := queend.ParseID(text)
		if err != nil {
			return errPartitionIDs
		}
		*ids = append(*ids, id)
		return nil
	})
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
	var err error
	if text := r.JSONBody(); bytes.Contains(text, []byte("seconds")) || bytes.Contains(text, []byte("partitionIds")) {
		err = r.Decode(&body)
	} else {
		err = r.IgnoreBody() // it need not be an object, since SDKs send {}, [] or nothing
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.StatementContext() // the time for decoding does not count
	defer cancel()
	renewal, err := r.Broker.Consumer.Extend(ctx, r.Tenant, id, int64(body.Seconds), body.Partitions)
	if err != nil {
		return nil, err
	}
	renewed, isHeld := len(renewal.Renewed), map[queend.ID]bool{}
	for _, p := range renewal.Renewed {
		isHeld[p] = true
	}
	lost := slices.DeleteFunc(body.Partitions, func(p queend.ID) bool { return isHeld[p] })
	return func(dst []byte) []byte {
		dst = httpx.AppendString(append(dst, `{"leaseId":`...), id)
		dst = httpx.AppendBool(dst, "success", renewed > 0)
		dst = httpx.AppendInt(dst, "renewed", int64(renewed))
		if len(lost) > 0 {
			dst = append(dst, `,"lostPartitionIds":[`...)
			for _, p := range lost {
				dst = append(httpx.AppendString(dst, p.String()), ',')
			}
			dst[len(dst)-1] = ']'
		}
		dst = appendCancelled(dst, &renewal)
		for _, key := range []string{"newExpiresAt", "expiresAt", "lease_expires_at"} {
			if renewed == 0 {
				dst = httpx.AppendNull(dst, key)
			} else {
				dst = httpx.AppendTime(dst, key, r.Clock().Wall(renewal.Earliest), wire.LayoutMicros)
			}
		}
		return append(dst, '}')
	}, nil
}

// appendCancelled tells the worker which of its jobs to stop, if any (J6).
func appendCancelled(dst []byte, renewal *consume.Renewal) []byte {
	if len(renewal.Cancelled) == 0 {
		return dst
	}
	dst = httpx.AppendKey(dst, "cancelled")
	return httpx.AppendList(dst, len(renewal.Cancelled), func(dst []byte, i int) []byte {
		job := &renewal.Cancelled[i]
		dst = httpx.AppendString(append(dst, `{"transactionId":`...), job.TxnID)
		return append(httpx.AppendID(dst, "partitionId", job.Partition), '}')
	})
}

var _ = Routes.Add("DELETE /api/v1/lease/:leaseId", httpx.ReadWrite, httpx.ByPath,
	httpx.Answer("release", releaseLease), httpx.Strict)

// releaseLease follows rule A6.
func releaseLease(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	id := r.Param("leaseId")
	released, err := r.Broker.Consumer.Release(ctx, r.Tenant, id)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
		dst = httpx.AppendString(append(dst, `{"leaseId":`...), id)
		dst = httpx.AppendBool(dst, "success", released > 0)
		return append(httpx.AppendInt(dst, "released", int64(released)), '}')
	}, nil
}
