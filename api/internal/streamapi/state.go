package streamapi

import (
	"context"
	"fmt"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/stream"
)

type streamStateBody struct {
	Query     jsonscan.Value `json:"query_id" schema:"string"`
	Partition jsonscan.Value `json:"partition_id" schema:"string"`
	Keys      jsonscan.Value `json:"keys,omitempty" schema:"strings"`
	Prefix    jsonscan.Value `json:"key_prefix,omitempty" schema:"string"`
	RipeAt    jsonscan.Value `json:"ripe_at_or_before,omitempty" schema:"number"`
}

var _ = Routes.Add("POST /streams/v1/state/get", httpx.ReadOnly, httpx.ByHandler,
	httpx.Answer("read state", readState).Reading(streamStateBody{}), httpx.Awaits)

// readState streams its response, which has no size limit.
func readState(_ context.Context, r *httpx.Request) (httpx.Streamed, error) {
	req, err := decodeRead(r.JSONBody(), r.Top())
	if err != nil {
		return nil, httpx.Invalid(err.Error())
	}
	if !r.MayUsePartition(req.Partition, true) {
		return nil, httpx.ErrResponded
	}
	ctx, cancel := r.StatementContext() // the time for decoding does not count
	defer cancel()
	snapshot, err := r.Broker.Streams.Read(ctx, r.Tenant, req)
	if err != nil {
		return nil, err
	}
	clock := r.Clock()
	return func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"success":true,"rows":[`)
		err := snapshot.Each(ctx, func(row stream.Row) error {
			err := o.Next()
			o.Buf = appendRow(o.Buf, clock, row)
			return err
		})
		o.Text("]}")
		return err
	}, nil
}

func appendRow(dst []byte, clock broker.Clock, row stream.Row) []byte {
	dst = httpx.AppendString(append(dst, `{"key":`...), row.Key)
	dst = append(httpx.AppendKey(dst, "value"), row.Value...)
	return append(httpx.AppendTime(dst, "updated_at", clock.Wall(row.Updated), wire.LayoutMillis), '}')
}

// decodeRead decodes a state read. A filter of the wrong type is no filter (ST18).
func decodeRead(body []byte, top httpx.Place) (req stream.Read, err error) {
	var b streamStateBody
	if err := top.Decode(body, &b, false); err != nil {
		return req, bodyError(body, err)
	}
	if req.Address, err = readAddress(b.Query, b.Partition); err != nil {
		return req, err
	}
	if b.Prefix.Kind == jsonscan.String {
		req.Prefix = httpx.ScalarText(b.Prefix)
	}
	if b.RipeAt.Kind == jsonscan.Number {
		at, _ := strconv.ParseFloat(string(b.RipeAt.Raw), 64) //nolint:errcheck // out of range, it is infinite
		req.RipeAt = &at
	}
	if b.Keys.Kind == jsonscan.Array {
		req.Keys, err = decodeKeys(b.Keys)
	}
	return req, err
}

func decodeKeys(array jsonscan.Value) (keys []string, err error) {
	tooMany := fmt.Errorf("keys may have at most %d elements", stream.MaxItems)
	err = httpx.ReadArray(new(array.Scanner()), stream.MaxItems, tooMany, func(_ int, v jsonscan.Value) error {
		keys = append(keys, httpx.ScalarText(v))
		return nil
	})
	return keys, err
}
