package remote

import (
	"strings"
	"testing"

	"queend/client"
	"queend/internal/program/cli/console"
)

func TestTheStatusOfAJoiningMemberDoesNotSayThatTheMajorityIsLost(t *testing.T) {
	var out strings.Builder
	printCluster(&console.Console{Stdout: &out}, &client.Cluster{Spare: -1})
	if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, "knows no other yet") || strings.Contains(text, "majority") {
		t.Error(text)
	}
}
