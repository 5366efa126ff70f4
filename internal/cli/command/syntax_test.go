package command

import (
	"strconv"
	"testing"

	"gotest.tools/v3/assert"
)

func FuzzDigitsAreReadAsDecimal(f *testing.F) {
	for _, seed := range []string{"0", "-0", "0600", "+008", "100"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if want, err := strconv.ParseInt(text, 10, 64); err == nil {
			got, err := strconv.ParseInt(Unpadded(text), 0, 64)
			assert.NilError(t, err)
			assert.Equal(t, got, want)
		}
	})
}
