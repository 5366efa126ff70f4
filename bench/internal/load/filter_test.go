package load

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAFilteredCheckerWantsExactlyTheMatchingMessages(t *testing.T) {
	const sent = 100_000
	var matching []uint32
	for seq := range uint32(sent) {
		var order struct{ Token string }
		if err := json.Unmarshal(NewPayload(Slot{0, seq}, 0), &order); err != nil {
			t.Fatal(err)
		}
		if order.Token < "028f" {
			matching = append(matching, seq)
		}
	}
	if n := len(matching); n < 900 || n > 1100 {
		t.Fatalf("%d of %d messages match", n, sent)
	}
	f := func(want string, delivered ...uint32) {
		t.Helper()
		c := NewChecker(1, true)
		c.filtered = true
		var err error
		for i := 0; i < len(delivered) && err == nil; i++ {
			err = c.Take(Slot{0, delivered[i]})
		}
		if err == nil {
			err = c.Complete([]uint32{sent})
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	f("", matching...)
	f("gap", matching[1:]...)
	f("without a gap", matching[:len(matching)-1]...)
	f("duplicate", matching[0], matching[0])
	f("does not match", matching[0], matching[0]+1)
}
