package state

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/segment"
)

func FuzzTimerBody(f *testing.F) {
	seed := TimerBody{Message: segment.Message{Payload: []byte("1")}, Partition: "p", Cron: "@daily", Zone: "UTC", ClientEncrypted: true}
	f.Add(seed.Encode(0))
	f.Add(seed.Encode(7))
	seed.Follows = true
	f.Add(seed.Encode(0))
	f.Fuzz(func(t *testing.T, raw []byte) {
		body, err := DecodeTimerBody(&segment.Message{Payload: raw})
		if err != nil {
			return
		}
		again, err := DecodeTimerBody(&segment.Message{Payload: body.Encode(body.Time)})
		assert.NilError(t, err)
		assert.DeepEqual(t, again, body)
	})
}
