package remote

import (
	"strings"
	"testing"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

func TestTheStatusOfAJoiningMemberDoesNotSayThatTheMajorityIsLost(t *testing.T) {
	var out strings.Builder
	printCluster(&command.Console{Stdout: &out}, &client.Cluster{RaftView: wire.RaftView{Spare: -1}})
	if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, "knows no other yet") || strings.Contains(text, "majority") {
		t.Error(text)
	}
}

func TestTheStatusNamesAMemberThatCannotReadTheBucket(t *testing.T) {
	var out strings.Builder
	members := []client.ClusterMember{{RaftPeer: wire.RaftPeer{ID: 7}, Reachable: true, BucketError: "access denied"}}
	printCluster(&command.Console{Stdout: &out}, &client.Cluster{RaftView: wire.RaftView{Voters: 1}, Members: members})
	if !strings.Contains(out.String(), "member 7 cannot read the bucket: access denied") {
		t.Error(out.String())
	}
}
