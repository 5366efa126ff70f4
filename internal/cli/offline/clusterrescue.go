package offline

import (
	"errors"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/cluster"
	"queend/internal/server"
)

const clusterReplaceDescription = `Prepares DIR for a new member that takes the place of a lost or damaged one. DIR
is empty, or belongs to the stopped old member, whose files are moved into a
subdirectory. Nothing is deleted. Once the new member is started, the old one is
removed from the cluster, and the new one copies the data.

-advertise defaults to the address that DIR names. Without -member, the member at
that address is replaced. Unlike init and join, this does not belong in a start
script: each run after a start sets the data aside again.

The disk space for the new copy is estimated from the old files. If those are
whole, the command asks first. Without a terminal it needs -yes only if they are
whole and the estimated copy does not fit beside them.`

const clusterRecoverDescription = `Makes the stopped member in DIR the only voter of a new cluster, for when the
majority is lost for good. Acknowledged writes and leases that only the other
members had are lost. Run it with the environment of the broker.

It first prints how far the log reaches. Of several survivors, choose the one with
the highest term, and of those the one with the highest index.` + remote.ConfirmHelp

func ClusterReplaceCommand(c *command.Console) *cli.Command {
	s := newMemberSetup(c, "cluster replace", "prepare a member that replaces a lost or damaged one", clusterReplaceDescription)
	var r cluster.Replacement
	var yes bool
	s.BoolFlag(&yes, "yes", "do it without asking")
	s.StringFlag(&r.Advertise, "advertise", advertiseUsage)
	s.StringFlag(&r.Peer, "peer", peerUsage)
	s.EachFlag("member", "the `ID` of the member to replace, if it had another address", func(text string) (err error) {
		r.Member, err = remote.ParseMemberID(text)
		return err
	})
	return s.Action(0, 0, func() int {
		cfg, code := s.load(required("peer", r.Peer), s.NotEmpty("advertise"))
		if cfg == nil {
			return code
		}
		r.Dir = cfg.Broker.Dir
		space, incomplete := cluster.MeasureCopy(cfg.Broker)
		r.Confirm = func() error {
			if incomplete != nil {
				s.Note("the estimate of the disk space is incomplete, and may be wrong: %v", incomplete)
			}
			if code = s.confirmReplace(r.Dir, space, yes); code != exit.OK {
				return errors.New("not confirmed")
			}
			return nil
		}
		id, kept, err := cluster.Replace(r)
		switch {
		case code != exit.OK:
			return code
		case kept != "" && space.Need <= space.Room:
			s.Note("the old files are in %s; delete them once the new member is a voter", kept)
		case kept != "":
			s.Note("the old files are in %s; the new member may wait for room until you move them to another disk", kept)
		case err == nil:
			s.noteCopy()
		}
		if err != nil {
			return s.failed(err)
		}
		replaced := id.Replaces // an id or an address
		if strings.Contains(replaced, ":") {
			replaced = "at " + replaced
		}
		s.report(r.Dir, id, true, "which will ask "+id.Peer+" for the place of the member "+replaced)
		return exit.OK
	})
}

// confirmReplace says how much space the new member needs, and asks before a healthy member is given up.
// Scripts replace members whose files are whole, as after a forced recovery, so they are stopped only if
// the copy cannot fit at all.
func (s *memberSetup) confirmReplace(dir string, space cluster.CopySpace, yes bool) int {
	plan := "move the files of a healthy member aside and copy all data again (a member that has only been away catches up by itself)"
	if space.Need > 0 {
		s.Note("the new copy in %s", command.SpaceText(dir, space.Need))
		s.Note("that estimate comes from the old files: the copy may be smaller, or larger if the data has grown since")
	}
	if space.Need > space.Room {
		s.Note("the copy may not fit beside the old files without making the disk nearly full")
	}
	if yes || space.Need <= space.Free && !s.Interactive {
		return exit.OK
	}
	healthy, err := cluster.IsHealthy(dir)
	if err != nil {
		return s.failed(err)
	}
	return s.Confirm(!healthy, plan)
}

func ClusterRecoverCommand(c *command.Console) *cli.Command {
	s := newMemberSetup(c, "cluster recover", "found a new cluster on one survivor, by force",
		clusterRecoverDescription)
	var yes bool
	s.BoolFlag(&yes, "yes", "do it without asking")
	return s.Action(0, 0, func() int {
		cfg, code := s.load()
		if cfg == nil {
			return code
		}
		id, err := server.RecoverMember(cfg, c.Stderr, func(survivor cluster.Survivor) error {
			s.printSurvivor(&survivor)
			if code = s.Confirm(yes, "make this member the only voter of a new cluster"); code != exit.OK {
				return errors.New("not confirmed")
			}
			return nil
		})
		if code != exit.OK {
			return code
		}
		if err != nil {
			return s.failed(err)
		}
		s.report(cfg.Broker.Dir, id, true, "the only voter of the new cluster "+id.Cluster.String())
		s.Note("it serves once two more have joined with: queend cluster replace -data DIR -peer %s", command.ShellQuote(id.Address))
		return exit.OK
	})
}

func (s *memberSetup) printSurvivor(survivor *cluster.Survivor) {
	if s.json {
		command.PrintJSON(s.Stdout, map[string]any{
			"nodeId": survivor.Member, "raftAddr": survivor.Address, "clusterId": survivor.Cluster.String(), "others": append([]string{}, survivor.Others...),
			"lastLogTerm": survivor.LastTerm, "lastLogIndex": survivor.LastIndex, "uncommitted": survivor.Uncommitted, "lsn": survivor.LSN,
		})
	} else {
		s.Printf("member %d at %s, of cluster %s\n",
			survivor.Member, command.Escape(survivor.Address), survivor.Cluster)
		s.Printf("its log ends at term %d, index %d, record %d\n", survivor.LastTerm, survivor.LastIndex, survivor.LSN)
		s.Printf("entries that it does not know to be committed, and would keep: %d\n", survivor.Uncommitted)
	}
	if len(survivor.Others) > 0 {
		s.Note("these members must be stopped, and must never start again with their data: %s", strings.Join(survivor.Others, ", "))
	}
	s.Note("acknowledged writes and leases that only other members had are lost, so consumers may receive messages again that they have acked or still hold")
}
