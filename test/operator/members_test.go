package operator

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"queend/api/wire"
	"queend/client"
	"queend/test/harness"
)

func TestCL21_MembersAreAddedAndRemovedAndTheLeadMoves(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	asked := c.find(c.Follower)
	c.run(asked, 0, "member "+c.idOf(asked)+" at", "cluster", "transfer", c.idOf(asked))
	if view := c.view(asked); wire.OrZero(view.Leader) != view.Self || !view.Ready {
		t.Fatalf("after the transfer: %+v", view)
	}
	c.run(asked, 0, "leads", "cluster", "transfer")
	if view := c.view(asked); wire.OrZero(view.Leader) == view.Self || !view.Ready {
		t.Fatalf("after the transfer to any: %+v", view)
	}

	// While a voter is down, only the command promotes a fourth member.
	lost, leader := c.find(c.Follower), c.find(c.Leader)
	lostID := c.idOf(lost)
	lost.Kill()
	c.await("the leader misses it", func() bool { return c.view(leader).Spare == 0 })
	c.run(leader, 1, "no_quorum", "cluster", "remove", "-yes", c.idOf(c.find(c.Follower)))
	fourth := harness.New(t.TempDir())
	c.must(c.Add(fourth))
	address := c.addressOf(fourth)
	_, rest, _ := strings.Cut(c.run(fourth, 0, "", "cluster", "join", "-advertise", address, "-peer", c.addressOf(leader)), "was already member ")
	id := strings.Fields(rest)[0]
	c.run(leader, 1, "stays a learner", "cluster", "add", "-timeout", "2s", id, address)
	c.must(fourth.Spawn())
	c.run(leader, 0, "the cluster has 4 voters", "cluster", "add", id, address)
	c.run(leader, 2, "nothing was changed", "cluster", "remove", lostID)
	c.run(leader, 0, "leaving 3 voters\n", "cluster", "remove", "-yes", lostID)
	c.must(lost.Spawn())
	c.awaitExit(lost, "removed from the cluster")

	c.run(fourth, 0, "leaving 2 voters; with fewer than three", "cluster", "remove", "-yes", c.idOf(leader))
	c.awaitExit(leader, "removed from the cluster")
	c.push(fourth)
	c.checkMessages(fourth)
}

func TestAMemberIsRemovedThroughItself(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	for _, find := range []func() (*harness.Broker, error){c.Leader, c.Follower} {
		b := c.find(find)
		code, said, err := b.Command("cluster", "remove", "-yes", c.idOf(b))
		if c.must(err); code != 0 && !strings.Contains(said, "stops when it is removed") { // it may stop before it has answered
			t.Fatal(said)
		}
		c.awaitExit(b, "removed from the cluster")
	}
	last := c.find(c.Leader)
	c.run(last, 1, "last_voter", "cluster", "remove", "-yes", c.idOf(last))
	c.checkMessages(last)
}

func TestCL22_ADamagedMemberIsReplacedByOneCommand(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	leader, b := c.find(c.Leader), c.find(c.Follower)
	old := c.view(b).Self
	replace := []string{"cluster", "replace", "-peer", c.addressOf(leader)}
	c.run(b, 4, "stop the broker first", replace...)
	b.Stop()
	c.must(os.WriteFile(filepath.Join(b.Data, "VOTE"), []byte("damaged"), 0o600))
	c.must(b.Spawn())
	c.awaitExit(b, "VOTE")
	c.run(b, 0, "replaced-1", replace...)
	c.must(c.Start())
	if members := c.view(b).Members; len(members) != 3 || slices.ContainsFunc(members, func(m client.ClusterMember) bool { return m.ID == old }) {
		t.Fatalf("member %d was to be replaced: %+v", old, members)
	}
	leader.Kill()
	c.checkMessages(b)
}

func TestCL24_RecoveryAsksFirstAndFoundsANewCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	survivor := c.find(c.Leader)
	old := *c.view(survivor).ID
	c.Stop() // after a kill, opening the log would also rewrite its end, as a start does
	before := filesOf(t, survivor.Data)
	said := c.run(survivor, 2, "add -yes", "cluster", "recover")
	for _, want := range append([]string{"its log ends at term", "acknowledged writes and leases"}, c.Peers...) {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in\n%s", want, said)
		}
	}
	checkUnchanged(t, survivor.Data, before)

	c.run(survivor, 0, "the only voter of the new cluster", "cluster", "recover", "-yes")
	c.must(survivor.Spawn())
	c.await("a leader with too few voters answers the membership routes", func() bool {
		code, _, err := survivor.Command("cluster", "upgrade")
		return code == 0 && err == nil
	})
	c.run(survivor, 1, "1 of the 3 voters", "cluster", "status")
	for _, b := range c.Members {
		if b != survivor {
			c.run(b, 0, "", "cluster", "replace", "-peer", c.addressOf(survivor))
		}
	}
	c.must(c.Start())
	if *c.view(survivor).ID == old {
		t.Error("the cluster has kept its id")
	}
	c.checkMessages(c.find(c.Follower))
}

func TestCL24_ABackupThroughAFollowerRestoresAsASingleNodeAndAsANewCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	follower, file := c.find(c.Follower), filepath.Join(t.TempDir(), "backup.tar")
	old := *c.view(follower).ID
	c.push(follower)
	c.run(follower, 0, "", "backup", follower.URL, file)
	c.Kill()

	single := harness.ForTest(t)
	c.run(single, 0, "", "restore", file, single.Data)
	c.must(single.Start())
	if c.checkMessages(single); !c.view(single).SingleNode {
		t.Error("the restored directory is that of a member")
	}

	for i, b := range c.Members {
		if c.must(os.RemoveAll(b.Data)); i == 0 {
			c.run(b, 0, "", "restore", file, b.Data)
			c.run(b, 0, "", "cluster", "init", "-advertise", c.Peers[0])
		} else {
			c.run(b, 0, "", "cluster", "join", "-advertise", c.Peers[i], "-peer", c.Peers[0])
		}
	}
	c.must(c.Start())
	if *c.view(follower).ID == old {
		t.Error("the cluster has kept its id")
	}
	c.Members[0].Kill() // the others must have copied the restored messages
	c.push(c.Members[1])
	c.checkMessages(c.Members[2])
}

func TestAClientThatKnowsAllMembersOutlivesTheLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	leader := c.find(c.Leader)
	caller, err := client.Open(client.Config{URLs: []string{leader.URL, c.Members[0].URL, c.Members[1].URL, c.Members[2].URL}})
	c.must(err)
	leader.Kill()
	_, err = caller.Push(t.Context(), []client.Item{{Queue: "q", TransactionID: "after", Payload: []byte("1")}})
	c.must(err)
	c.pushed = append(c.pushed, "after")
	c.checkMessages(c.find(c.Leader))
}

func TestANewLeaderCountsTheSilenceOfWorkersFromItsOwnStart(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	next := c.find(c.Follower)
	c.run(next, 0, "1", "pop", "q", "-group", "g", "-mode", "all", "-ack")
	c.push(next)
	c.lead(next)
	_, said, err := next.Command("why", "q", "-group", "g", "-json")
	c.must(err)
	if !strings.Contains(said, "no pop since this member became the leader") || strings.Contains(said, "days ago") {
		t.Fatal(said)
	}
}
