package remote

import "testing"

func TestSuggestedCommandsKeepTheBrokerButNotTheToken(t *testing.T) {
	r := &Remote{url: "http://b:1", token: "secret"}
	if got := r.commandLine("group seek", []string{"-to", "end"}, "-yes", "q"); got != "queend group seek -to end -url http://b:1 -- -yes q" {
		t.Error(got)
	}
}
