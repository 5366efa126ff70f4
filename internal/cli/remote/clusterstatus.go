package remote

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var memberColumns = command.Columns{
	{"MEMBER", "the id of the member"},
	{"ADDRESS", "where the other members reach it"},
	{"ROLE", "leader, follower, or learner while it has no vote"},
	{"REACHABLE", "whether the member that was asked hears from it"},
	{"LAG", "committed log entries that it has not applied"},
	{"CLOCK", "how far its clock is ahead of the member that was asked"},
	{"VERSION", "the highest cluster version that its program knows"},
	{"NOTE", "which member was asked, damage, a differing digest, a full disk, or a snapshot"},
}

func ClusterStatusCommand(c *command.Console) *cli.Command {
	r := New(c, "cluster status", "", "show the members of a cluster",
		`Shows the cluster as the member at -url sees it, and names the problems of members
and the settings that differ between them. Exits with 1 if that member is not
ready, as when a write through it could not commit.`+memberColumns.Help("Columns"))
	return r.Action(0, 0, func() int {
		view, err := Read(r, r.Cluster)
		if err != nil {
			return r.Failed(err)
		}
		if r.JSON {
			r.PrintJSON(view)
		} else {
			printCluster(c, &view)
		}
		if !view.Ready {
			r.Note("not ready: %s", view.Reason)
			return exit.Failure
		}
		return exit.OK
	})
}

func printCluster(c *command.Console, view *client.Cluster) {
	if view.SingleNode {
		c.Printf("a single node, not a member of a cluster\n")
		return
	}
	summary := fmt.Sprintf("version %d, term %d, %s, %s", view.Version, view.Term, command.Count(view.Voters, "voter"), describeSpare(view.Spare))
	if view.Voters == 0 {
		summary = "of which this member knows no other yet: ask another"
	}
	id := command.OrDash(wire.OrZero(view.ID))
	c.Printf("%s\n", command.Paragraph(c.Width, "", fmt.Sprintf("cluster %s, %s", id, summary)))
	t := c.NewTable(memberColumns)
	for _, m := range view.Members {
		role := "follower"
		if m.ID == wire.OrZero(view.Leader) {
			role = "leader"
		} else if m.Role == "learner" {
			role = m.Role
		}
		id := strconv.FormatUint(m.ID, 10)
		if !m.Reachable { // its last report says nothing about the present
			t.Row(id, m.Address, role, command.Red.Cell("no"), "-", "-", "-", "-")
			continue
		}
		t.Row(id, m.Address, role, command.Green.Cell("yes"), int64(m.Lag),
			command.Detail(fmt.Sprintf("%+dms", m.ClockOffsetMS)), command.Detail(int64(m.MaxVersion)),
			memberNote(&m, view.Self))
	}
	t.Flush()
	for _, m := range view.Members {
		if m.Problem != "" {
			problem := fmt.Sprintf("member %d cannot be counted on: %s", m.ID, m.Problem)
			c.Printf("%s\n", command.Paragraph(c.Width, "", problem))
		}
		if m.BucketError != "" {
			problem := fmt.Sprintf("member %d cannot read the bucket: %s", m.ID, m.BucketError)
			c.Printf("%s\n", command.Paragraph(c.Width, "", problem))
		}
	}
	for _, d := range view.DifferingSettings {
		c.Printf("%s\n", command.Paragraph(c.Width, "", describeDifference(d)))
	}
}

func describeSpare(spare int) string {
	if spare < 0 {
		return "no majority"
	}
	return fmt.Sprintf("%d more may fail", spare)
}

func describeDifference(d client.DifferingSetting) string {
	var groups []string
	for _, ids := range d.Groups {
		groups = append(groups, strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", " and "))
	}
	return fmt.Sprintf("the setting %s differs: one value at member %s", d.Name, strings.Join(groups, ", another at "))
}

func memberNote(m *client.ClusterMember, self uint64) string {
	var notes []string
	if m.ID == self {
		notes = append(notes, "asked")
	}
	if m.Damaged {
		notes = append(notes, "damaged")
	}
	if m.Diverged {
		notes = append(notes, "digest differs")
	}
	if m.DiskFull {
		notes = append(notes, "disk full")
	}
	if m.MemoryFull {
		notes = append(notes, "memory full")
	}
	if m.SnapshotBytes > 0 {
		notes = append(notes, command.FormatBytes(m.SnapshotBytes)+" of a snapshot received")
	}
	return command.OrDash(strings.Join(notes, ", "))
}
