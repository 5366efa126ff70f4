package typo

import "testing"

func TestATypoIsFewSlipsForTheLengthOfTheName(t *testing.T) {
	f := func(sent, known string, want bool) {
		t.Helper()
		if Of(sent, known) != want {
			t.Errorf("%s for %s: %t", sent, known, !want)
		}
	}
	f("keys", "key", true)
	f("mix", "max", false)
	f("form", "from", true)
	f("code", "mode", false)
	f("", "mode", false)
	f("imeout", "timeout", true)
	f("timeuot", "timeout", true)
	f("timeup", "timeout", false)
	f("consumrgrop", "consumergroup", true)
	f("consumerid", "consumergroup", false)
}
