package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

// clusterPoll is how often a command asks whether the cluster has reached what it waits for.
const clusterPoll = 100 * time.Millisecond

func ParseMemberID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 63)
	if err != nil || id == 0 {
		return 0, fmt.Errorf("%q is not the id of a member; queend cluster status lists them", text)
	}
	return id, nil
}

// findMember returns the zero value if the cluster has no such member.
func findMember(view *client.Cluster, id uint64) client.ClusterMember {
	if i := slices.IndexFunc(view.Members, func(m client.ClusterMember) bool { return m.ID == id }); i >= 0 {
		return view.Members[i]
	}
	return client.ClusterMember{}
}

func hasCode(err error, codes ...string) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains(codes, refusal.Code)
}

func ClusterAddCommand(c *command.Console) *cli.Command {
	r := New(c, "cluster add", "ID ADDRESS", "add a member and make it a voter",
		`Adds the member that queend cluster join has prepared, waits until it has copied
the data, and makes it a voter. It gives up if that member cannot be reached for
-timeout, and can be repeated.

A member that joins does all this by itself, except that it stays a learner while
a voter is down and its vote would raise the majority.`)
	return r.Action(2, 2, func() int {
		id, err := ParseMemberID(r.Arg(0))
		if err != nil {
			return r.UsageError(err)
		}
		result, err := Read(r, func(ctx context.Context) (client.Membership, error) { return r.AddLearner(ctx, id, r.Arg(1)) })
		if err == nil {
			result, err = r.promoteWhenCaughtUp(id)
		}
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(result, "member %d is a voter; the cluster has %s",
			id, command.Count(len(result.Voters), "voter"))
	})
}

func (r *Remote) promoteWhenCaughtUp(id uint64) (client.Membership, error) {
	progress := r.Progress()
	defer progress.End()
	for heard := time.Now(); time.Since(heard) < r.timeout; time.Sleep(clusterPoll) {
		result, err := Request(r, r.PromoteLearner, id)
		if !hasCode(err, "learner_behind", "in_flight", "leader_changed") {
			return result, err
		}
		view, err := Read(r, r.Cluster)
		if err != nil {
			return result, err
		}
		if m := findMember(&view, id); m.Reachable {
			heard = time.Now()
			progress.Update("member %d is %d entries behind, and has %s of a snapshot", id, m.Lag, command.FormatBytes(m.SnapshotBytes))
		}
	}
	return client.Membership{}, fmt.Errorf("member %d cannot be reached and stays a learner: start it, or run queend cluster remove %[1]d", id)
}

func ClusterRemoveCommand(c *command.Console) *cli.Command {
	r := New(c, "cluster remove", "ID", "remove a member for good",
		`Removes a member. It stops, and its directory never starts again. A leader hands
over first. The change is refused if the voters that can be reached would be no
majority afterwards. Give the URL of another member, since this one may stop
before it has answered.`+ConfirmHelp)
	g := r.guard()
	return r.Action(1, 1, func() int {
		id, err := ParseMemberID(r.Arg(0))
		if err != nil {
			return r.UsageError(err)
		}
		view, err := Read(r, r.Cluster)
		if err != nil {
			return r.Failed(err)
		}
		m, left := findMember(&view, id), view.Voters
		if m.Role == "voter" {
			left--
		}
		switch {
		case view.SingleNode:
			return r.Failed(errors.New("this broker is a single node, not a member of a cluster"))
		case m.ID == 0:
			return r.Failed(fmt.Errorf("the cluster has no member %d; queend cluster status lists them", id))
		}
		plan := fmt.Sprintf("remove member %d at %s for good, leaving %s", id, m.Address, describeVoters(left))
		return g.run(plan, m, func() int {
			result, err := Request(r, r.RemoveMember, id)
			if _, answered := errors.AsType[*client.Error](err); err != nil && id == view.Self && (!answered || hasCode(err, "leader_changed", "leader_unreachable")) {
				err = fmt.Errorf("%w; this is the member at -url, which stops when it is removed, so ask another for the status", err)
			}
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(result, "removed member %d, leaving %s", id, describeVoters(len(result.Voters)))
		})
	})
}

func describeVoters(n int) string {
	if n < 3 {
		return command.Count(n, "voter") + "; with fewer than three, the cluster stops when one fails"
	}
	return command.Count(n, "voter")
}

func ClusterTransferCommand(c *command.Console) *cli.Command {
	r := New(c, "cluster transfer", "[ID]", "pass the lead to another member",
		`Makes the voter ID the leader, or without ID the one that can serve soonest. It
ends when the new leader serves. Requests wait meanwhile.`)
	return r.Action(0, 1, func() int {
		var to uint64
		var err error
		if len(r.Args) == 1 {
			if to, err = ParseMemberID(r.Arg(0)); err != nil {
				return r.UsageError(err)
			}
		}
		before, err := Read(r, r.Cluster)
		if err == nil {
			_, err = Request(r, r.TransferLead, to)
		}
		if err != nil {
			return r.Failed(err)
		}
		view, err := r.awaitLeader(to, before.Term)
		if err != nil {
			return r.Failed(err)
		}
		leader := wire.OrZero(view.Leader)
		missed := to != 0 && leader != to
		stayed := to == 0 && leader == wire.OrZero(before.Leader)
		if missed || stayed {
			return r.Failed(fmt.Errorf("member %d has won the election instead; try again", leader))
		}
		return r.Result(view, "member %d at %s leads", leader, findMember(&view, leader).Address)
	})
}

// awaitLeader waits until the member wanted, or any leader after a term, serves.
func (r *Remote) awaitLeader(wanted, after uint64) (client.Cluster, error) {
	for began := time.Now(); ; time.Sleep(clusterPoll) {
		view, err := Read(r, r.Cluster)
		decided := wire.OrZero(view.Leader) == wanted || view.Term > after
		elected := view.Ready && decided
		if err != nil || elected {
			return view, err
		}
		if time.Since(began) > r.timeout {
			return view, fmt.Errorf("the old leader has stepped down, but no new one serves yet: %s", command.OrDash(view.Reason))
		}
	}
}

func ClusterUpgradeCommand(c *command.Console) *cli.Command {
	r := New(c, "cluster upgrade", "", "raise the cluster version after an upgrade",
		`Raises the cluster version to the highest that the leader's program knows. It is
refused while a member is unreachable or runs an older program. Afterwards an
older program refuses to start.`)
	return r.Action(0, 0, func() int {
		view, err := Read(r, r.Cluster)
		if err == nil {
			err = checkLeaderUpgraded(&view)
		}
		if err != nil {
			return r.Failed(err)
		}
		result, err := Read(r, r.UpgradeCluster)
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(result, "the cluster version is %d, the highest that the leader's program knows", result.Version)
	})
}

// checkLeaderUpgraded fails if other members know a later version, but the leader does not. Such a leader
// would report success, because the cluster already has the highest version that it knows.
func checkLeaderUpgraded(view *client.Cluster) error {
	leader := findMember(view, wire.OrZero(view.Leader))
	knowsMore := func(m client.ClusterMember) bool { return m.MaxVersion > leader.MaxVersion }
	if leader.MaxVersion == view.Version && slices.ContainsFunc(view.Members, knowsMore) {
		return fmt.Errorf("the leader, member %d at %s, knows only version %d: upgrade its program first",
			leader.ID, leader.Address, leader.MaxVersion)
	}
	return nil
}
