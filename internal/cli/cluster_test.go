package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestClusterSetupCanBeRepeatedAndNamesTheNextStep(t *testing.T) {
	for _, args := range [][]string{{"init", "-advertise", "127.0.0.1:7401"}, {"join", "-advertise", "127.0.0.1:7402", "-peer", "127.0.0.1:7401"}} {
		dir := filepath.Join(t.TempDir(), "d")
		args = append(append([]string{"cluster"}, args...), "-data", dir)
		code, first, advice := start(t, nil, args...)
		if code != exit.OK || !strings.Contains(first, "is now member") || !strings.Contains(advice, "queend -data "+dir) {
			t.Fatalf("%v: exit %d, %q, %q", args, code, first, advice)
		}
		if code, again, _ := start(t, nil, args...); code != exit.OK || again != strings.Replace(first, "is now", "was already", 1) {
			t.Errorf("%v: exit %d, %q after %q", args, code, again, first)
		}
		if code, _, text := start(t, nil, "-data", dir); code != exit.Usage || !strings.Contains(text, "set QUEEN_RAFT_TOKEN") {
			t.Errorf("started without credentials: exit %d, %q", code, text)
		}
	}
}

func TestClusterSetupWithABadAddressCreatesNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	for _, args := range [][]string{
		{"init"}, {"init", "-advertise", "7401"}, {"join", "-advertise", "127.0.0.1:7402"}, {"join", "-advertise", "127.0.0.1:7402", "-peer", "http://x"},
		{"replace", "-peer", "127.0.0.1:7401"}, {"replace", "-advertise", "127.0.0.1:7402"}, {"replace", "-member", "x"}, {"recover", "-yes"},
		{"prepare", "-advertise", "a:1", "-members", "a:1"}, {"prepare", "-advertise", "d:1", "-members", "a:1,b:1,c:1"},
		{"prepare", "-advertise", "b:1", "-members", "a:1,b:1,b:1"},
	} {
		if code, _, text := start(t, nil, append(append([]string{"cluster"}, args...), "-data", dir)...); code != exit.Usage {
			t.Errorf("%v: exit %d, %q", args, code, text)
		}
		if _, err := os.Stat(dir); !os.IsNotExist(err) {
			t.Fatalf("%v: the directory was created (%v)", args, err)
		}
	}
}

func TestClusterStatusListsMembersAndFailsUnlessReady(t *testing.T) {
	for ready, want := range map[bool]int{true: exit.OK, false: exit.Failure} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if _, err := fmt.Fprintf(w, `{"clusterId":"c","self":2,"leaderId":1,"term":3,"clusterVersion":1,"voters":2,"ready":%v,"reason":"too far behind","members":[
				{"nodeId":1,"raftAddr":"a:1","role":"voter","reachable":true,"clockOffsetMs":-4,"maxClusterVersion":2,"damaged":true,"diverged":true},
				{"nodeId":2,"raftAddr":"b:1","role":"voter","reachable":true,"lagEntries":17,"maxClusterVersion":1},
				{"nodeId":3,"raftAddr":"c:1","role":"learner"}]}`, ready); err != nil {
				t.Error(err)
			}
		}))
		code, out, text := start(t, nil, "cluster", "status", "-url", s.URL)
		s.Close()
		const table = "cluster c, version 1, term 3, 2 voters, 0 more may fail MEMBER ADDRESS ROLE REACHABLE LAG CLOCK VERSION NOTE " +
			"1 a:1 leader yes 0 -4ms 2 damaged, digest differs 2 b:1 follower yes 17 +0ms 1 asked 3 c:1 learner no - - - -"
		if code != want || strings.Join(strings.Fields(out), " ") != table || strings.Contains(text, "too far behind") == ready {
			t.Errorf("ready %v: exit %d\n%s%s", ready, code, out, text)
		}
	}
}
