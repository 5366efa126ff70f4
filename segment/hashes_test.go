package segment

import (
	"testing"

	"queend"
)

func TestHashesYieldsEveryMessageUntilItIsStopped(t *testing.T) {
	messages := orders(1, 77, 3*maxStripeMessages)
	messages[5].TxnID = []byte("not a UUID")
	file, entries := encode(t, Config{}, testRun{1, 2, messages})
	for _, limit := range []int{1, len(messages) + 1} {
		n := 0
		err := open(t, file).Hashes(entries[0], func(off queend.Offset, time int64, hash uint64) bool {
			if m := messages[n]; off != m.Offset || time != m.Time || hash != Hash(m.TxnID) {
				t.Fatalf("offset %d, time %d and hash %x are not those of %+v", off, time, hash, m)
			}
			n++
			return n < limit
		})
		if err != nil || n != min(limit, len(messages)) {
			t.Errorf("%d messages with a limit of %d: %v", n, limit, err)
		}
	}
}
