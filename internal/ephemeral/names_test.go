package ephemeral

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
)

func FuzzParseID(f *testing.F) {
	for _, id := range []string{"e:ab:1", "e:ab:01", "e:ab:", "e:ac:Default:1", "ab:1", "e:ab:18446744073709551616"} {
		f.Add(id, uint64(7))
	}
	svc := &Service{run: "ab"}
	f.Fuzz(func(t *testing.T, id string, n uint64) {
		if seq, otherRun := svc.parseID(id); seq != 0 {
			assert.Assert(t, !otherRun && svc.messageID(seq) == id)
		}
		seq, otherRun := svc.parseID(svc.messageID(n))
		assert.Assert(t, seq == n && !otherRun)
	})
}

func TestIdsDependOnlyOnTheGivenRandomness(t *testing.T) {
	a, b := newRig(t, engine.EphemeralConfig{}), newRig(t, engine.EphemeralConfig{})
	assert.Equal(t, a.messageID(1), b.messageID(1))
	b.Load()
	assert.Assert(t, a.messageID(1) != b.messageID(1))
}
