package kvapi

import (
	"context"
	"encoding/json"
	"errors"
	"testing"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/state"
	"queend/log"
)

// checkDecoded checks that a body was JSON if it was accepted, and otherwise got a rejection.
func checkDecoded(t *testing.T, body []byte, err error) {
	if err != nil && !errors.As(err, new(*engine.Rejection)) || err == nil && !json.Valid(body) {
		t.Fatalf("%q gives %v", body, err)
	}
}

// Whatever the broker makes of a batch, the answer is a rejection or JSON.
func FuzzBatches(f *testing.F) {
	for _, seed := range []string{
		`{"operations":[{"op":"put","ns":"n","key":"k","value":{ "a": 1 },"ttlSeconds":6e1,"expect":0,"required":true}]}`,
		`[{"op":"incr","ns":"n","key":"c","delta":-1.5e3,"min":-1e308,"forever":true},{"op":"getMany","ns":"n","keys":["c","\u00e9"]}]`,
		`[{"op":"getPrefix","ns":"n","prefix":"c","after":"b","limit":2,"keysOnly":true},{"op":"check","ns":"n","key":"k","expect":1}]`,
		`[{"op":"acquire","name":"l","owner":"o","ttlSeconds":1,"limit":2},{"op":"renew","name":"m","token":1,"slot":1,"ttlSeconds":1}]`,
	} {
		f.Add([]byte(seed))
	}
	b, err := broker.Open(engine.Config{Dir: f.TempDir(), Now: func() int64 { return 1 }, Manual: true, Sync: log.SyncNever})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() {
		if err := b.Close(context.Background()); err != nil {
			f.Error(err)
		}
	})
	f.Fuzz(func(t *testing.T, body []byte) {
		var answer []byte
		ops, err := decodeBatch(body, httpx.Place{}, 4, 8)
		if checkDecoded(t, body, err); err == nil {
			out, err := b.KV.Run(t.Context(), state.DefaultTenant, ops)
			if checkDecoded(t, body, err); err == nil && out.Lost < 0 {
				answer = appendResults(nil, len(ops), func(dst []byte, i int) []byte { return AppendResult(dst, broker.Clock{}, &ops[i], &out.Results[i]) })
			}
		}
		locks, err := decodeLocks(body, httpx.Place{})
		if checkDecoded(t, body, err); err == nil {
			results, err := b.Locks.Run(t.Context(), state.DefaultTenant, locks)
			if checkDecoded(t, body, err); err == nil {
				answer = appendResults(nil, len(locks), func(dst []byte, i int) []byte { return appendLockResult(dst, broker.Clock{}, &locks[i], &results[i]) })
			}
		}
		if answer != nil && !json.Valid(answer) {
			t.Fatalf("%q is answered with %q", body, answer)
		}
	})
}

func FuzzObjects(f *testing.F) {
	f.Add([]byte(`{"value":[1, 2],"forever":true,"expect":3}`))
	f.Add([]byte(`{"namespace":"n","prefix":"p","after":null,"limit":1e3,"includeExpired":true}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		op := kv.Op{Kind: kv.Put}
		err := decodeForPath(body, httpx.Place{}, &op)
		if checkDecoded(t, body, err); err == nil && op.Value != "" && !json.Valid([]byte(op.Value)) {
			t.Fatalf("%q has the value %q", body, op.Value)
		}
		_, err = decodeListing(body, httpx.Place{})
		checkDecoded(t, body, err)
	})
}
