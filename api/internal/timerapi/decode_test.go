package timerapi

import (
	"encoding/json"
	"errors"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/timer"
)

func TestTheBodyMayBeABareArray(t *testing.T) {
	ops, err := decodeBody([]byte(`[{"op":"cancel","queue":"q","timerKey":"k"}]`), httpx.Place{}, 4)
	assert.NilError(t, err)
	assert.DeepEqual(t, ops, []timer.Op{{Cancel: true, Queue: "q", Key: "k"}})
}

func FuzzDecodeBody(f *testing.F) {
	f.Add([]byte(`{"operations":[{"op":"schedule","queue":"q","timerKey":"k","txn":"x","delayMs":1.5,"payload":"MQ==","headers":{"a":"b"}}]}`))
	f.Add([]byte(`[{"op":"cancel","queue":"q","timerKey":"k"},{"op":"reschedule","queue":"q","cron":"@daily","payload":""}]`))
	f.Fuzz(func(t *testing.T, body []byte) {
		ops, err := decodeBody(body, httpx.Place{}, 4)
		switch {
		case err != nil && !errors.As(err, new(*engine.Rejection)):
			t.Fatalf("%v is no rejection", err)
		case err == nil && (len(ops) > 4 || !json.Valid(body)):
			t.Fatalf("%d operations were accepted", len(ops))
		}
	})
}
