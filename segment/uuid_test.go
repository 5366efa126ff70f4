package segment

import (
	"math/rand/v2"
	"testing"

	"queend"
)

// packUUID accepts exactly the output of ID.String, and inverts it.
func TestOnlyTheTextOfAUUIDIsPacked(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var id queend.ID
		for i := range id {
			id[i] = byte(r.Uint32())
		}
		text := id.Append(nil)
		if got, ok := packUUID(text); !ok || got != id {
			t.Fatalf("%s: %v, %v", text, got, ok)
		}
		at := r.IntN(len(text))
		for c := range 256 {
			text[at] = byte(c)
			got, ok := packUUID(text)
			if prints := string(got.Append(nil)) == string(text); ok != prints {
				t.Fatalf("%q: packed %v, prints the same %v", text, ok, prints)
			}
		}
	}
}
