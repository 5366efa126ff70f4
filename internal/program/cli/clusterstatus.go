package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

var memberColumns = columns{
	{"MEMBER", "the id of the member"},
	{"ADDRESS", "where the other members reach it"},
	{"ROLE", "leader, follower, or learner while it has no vote"},
	{"REACHABLE", "whether the member that was asked hears from it"},
	{"LAG", "committed log entries that it has not applied"},
	{"CLOCK", "how far its clock is ahead of the member that was asked"},
	{"VERSION", "the highest cluster version that its program knows"},
	{"NOTE", "which member was asked, damage, a differing digest, a full disk, or a snapshot"},
}

func clusterStatusCommand(c *console) *cli.Command {
	r := c.newRemote("cluster status", "", "show the members of a cluster",
		`Shows the cluster as the member at -url sees it, and names the problems of members
and the settings that differ between them. Exits with 1 if a write through that
member could not commit at the moment.`+memberColumns.help("Columns"))
	return r.action(0, 0, func() int {
		view, err := read(r, r.Cluster)
		if err != nil {
			return r.failed(err)
		}
		if r.json {
			r.printJSON(view)
		} else {
			c.printCluster(&view)
		}
		if !view.Ready {
			r.note("not ready: %s", view.Reason)
			return exit.Failure
		}
		return exit.OK
	})
}

func (c *console) printCluster(view *client.Cluster) {
	if view.SingleNode {
		c.printf("a single node, not a member of a cluster\n")
		return
	}
	summary := fmt.Sprintf("version %d, term %d, %s, %s", view.Version, view.Term, count(view.Voters, "voter"), describeSpare(view.Spare))
	if view.Voters == 0 {
		summary = "of which this member knows no other yet: ask another"
	}
	c.printf("%s\n", paragraph(c.width, "", fmt.Sprintf("cluster %s, %s", orDash(view.ID), summary)))
	t := c.newTable(memberColumns)
	for _, m := range view.Members {
		role := "follower"
		if m.ID == view.Leader {
			role = "leader"
		} else if m.Role == "learner" {
			role = m.Role
		}
		id := strconv.FormatUint(m.ID, 10)
		if !m.Reachable { // its last report says nothing about the present
			t.row(id, m.Address, role, styled{red, "no"}, "-", "-", "-", "-")
			continue
		}
		t.row(id, m.Address, role, styled{green, "yes"}, int64(m.Lag), detail{fmt.Sprintf("%+dms", m.ClockOffsetMS)},
			detail{int64(m.MaxVersion)}, memberNote(&m, view.Self))
	}
	t.flush()
	for _, m := range view.Members {
		if m.Problem != "" {
			c.printf("%s\n", paragraph(c.width, "", fmt.Sprintf("member %d cannot be counted on: %s", m.ID, m.Problem)))
		}
	}
	for _, d := range view.DifferingSettings {
		c.printf("%s\n", paragraph(c.width, "", describeDifference(d)))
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
	if m.SnapshotBytes > 0 {
		notes = append(notes, formatBytes(m.SnapshotBytes)+" of a snapshot received")
	}
	return orDash(strings.Join(notes, ", "))
}
