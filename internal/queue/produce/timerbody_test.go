package produce

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/segment"
)

func FuzzTimerBody(f *testing.F) {
	seed := TimerBody{Message: segment.Message{Payload: []byte("1")}, Partition: "p", Cron: "@daily", Zone: "UTC", ClientEncrypted: true}
	f.Add(seed.encode(timerBodyVersion))
	f.Add(seed.encode(movedBodyVersion))
	f.Fuzz(func(t *testing.T, raw []byte) {
		body, err := DecodeTimerBody(&segment.Message{Payload: raw})
		if err != nil {
			return
		}
		again, err := DecodeTimerBody(&segment.Message{Payload: body.encode(movedBodyVersion)})
		assert.NilError(t, err)
		assert.DeepEqual(t, again, body)
	})
}
