package streams

import (
	"context"
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

var _ = Routes.Add("POST /streams/v1/state/get", httpx.ReadOnly, httpx.ByHandler, httpx.Plain(readState), httpx.Awaits)

// readState streams its response, which has no size limit.
func readState(r *httpx.Request) {
	req, err := decodeRead(r.JSONBody(), r.Top())
	if err != nil {
		r.BadRequest(err.Error())
		return
	}
	if !r.MayUsePartition(req.Partition, true) {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	snapshot, err := r.Broker.StreamState(ctx, r.Tenant, req)
	if err != nil {
		refuse(r, err, "read state")
		return
	}
	clock := r.Clock()
	r.Stream(fasthttp.StatusOK, "read state", func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"success":true,"rows":[`)
		err := snapshot.Each(ctx, func(row broker.StreamRow) error {
			err := o.Next()
			o.Buf = appendRow(o.Buf, clock, row)
			return err
		})
		o.Text("]}")
		return err
	})
}

func appendRow(dst []byte, clock broker.Clock, row broker.StreamRow) []byte {
	dst = httpx.AppendString(append(dst, `{"key":`...), row.Key)
	dst = append(httpx.AppendKey(dst, "value"), row.Value...)
	return append(httpx.AppendTime(dst, "updated_at", clock.Wall(row.Updated), httpx.LayoutMillis), '}')
}

// decodeRead decodes a state read. A filter of the wrong type is no filter (ST18).
func decodeRead(body []byte, top httpx.Place) (req broker.StreamRead, err error) {
	var query, partition, keys, prefix, ripe jsonscan.Value
	err = readObject(body, top, map[string]*jsonscan.Value{
		"query_id": &query, "partition_id": &partition, "keys": &keys, "key_prefix": &prefix, "ripe_at_or_before": &ripe,
	})
	if err != nil {
		return req, err
	}
	if req.Address, err = readAddress(query, partition); err != nil {
		return req, err
	}
	if prefix.Kind == jsonscan.String {
		req.Prefix = httpx.ScalarText(prefix)
	}
	if ripe.Kind == jsonscan.Number {
		at, _ := strconv.ParseFloat(string(ripe.Raw), 64) //nolint:errcheck // out of range, it is infinite
		req.RipeAt = &at
	}
	if keys.Kind == jsonscan.Array {
		req.Keys, err = decodeKeys(keys)
	}
	return req, err
}

func decodeKeys(array jsonscan.Value) (keys []string, err error) {
	s := array.Scanner()
	err = s.Array(func(i int) error {
		if i == broker.MaxCycleItems {
			return fmt.Errorf("keys may have at most %d elements", broker.MaxCycleItems)
		}
		v, err := s.Value()
		keys = append(keys, httpx.ScalarText(v))
		return err
	})
	return keys, err
}
