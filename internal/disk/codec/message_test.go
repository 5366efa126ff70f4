package codec

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/segment"
)

func TestSkippingAMessageFindsItsEndOrItsTruncation(t *testing.T) {
	for _, txn := range []int{0, 1, 127, 128} {
		for _, payload := range []int{0, 1, 127, 128, 300, 1<<14 - 1, 1 << 14} {
			m := segment.Message{TxnID: make([]byte, txn), Payload: make([]byte, payload)}
			if txn == 0 {
				m.TxnID = m.ID.Append(nil)
			}
			var e Encoder
			AppendMessage(&e, &m)
			size := len(e.Buf)
			e.Byte(1)
			for n := range size + 2 {
				d := Decoder{Buf: e.Buf[:n]}
				skipped := SkipMessage(&d)
				assert.Equal(t, d.Err == nil, n >= size, "%d of %d bytes", n, size)
				assert.Assert(t, d.Err != nil || len(skipped) == size)
			}
		}
	}
}
