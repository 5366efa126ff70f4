package cli

import (
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestSearchAppliesEveryFilter(t *testing.T) {
	s := withBacklog(t)
	s.do(`push q -id u -header shop=eu=1 {"city":"Köln"}`)
	for flags, want := range map[string]string{
		"": "u t-3 t-2 t-1", "-id t-2": "t-2", "-header shop": "u", "-header shop=eu=1": "u", "-header shop:eu=1": "u", "-contains Köln": "u",
		"-group g -status completed": "t-1", "-partition p -n 2": "t-3 t-2", "-from 1h -n 1": "u",
	} {
		var ids []string
		for _, m := range s.lines(s.do("search q -json " + flags)) {
			ids = append(ids, m["transactionId"].(string))
		}
		if strings.Join(ids, " ") != want {
			t.Errorf("%s: %v", flags, ids)
		}
	}
	s.refused(exit.Empty, "search q -header shop=eu", "no matching messages")
	s.refused(exit.Empty, "search q -to 1h")
	s.refused(exit.Usage, "search q -contains=")
}
