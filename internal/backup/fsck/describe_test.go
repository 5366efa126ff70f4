package fsck

import (
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"

	"gotest.tools/v3/golden"
)

// Scripts read the output of queend dump, so the names in it must not follow the names in
// the code. The examples are those whose bytes the state package pins.
func TestDumpOfAnEventNeverChanges(t *testing.T) {
	examples, err := os.ReadFile("../../state/testdata/events.golden")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for line := range strings.Lines(string(examples)) {
		raw, err := hex.DecodeString(strings.Fields(line)[1])
		if err != nil {
			t.Fatal(err)
		}
		var kind string
		var fields []Field
		err = describeEntry(raw, func(k string, f []Field) error {
			kind, fields = k, f
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%s %v\n", kind, fields)
	}
	golden.Assert(t, got.String(), "dump-events.golden")
}
