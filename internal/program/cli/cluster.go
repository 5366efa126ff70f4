package cli

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/broker"
	"queend/internal/base/platform"
	"queend/internal/cluster"
	"queend/internal/program/config"
	"queend/internal/program/exit"
	"queend/internal/program/server"
)

const clusterInitDescription = `Makes DIR the first member of a new cluster. DIR is empty, or belongs to a single
node that has been stopped, whose data the cluster then takes over. Run it with
the environment of the broker. It only prepares the directory and can be repeated.

A member cannot become a single node again, so take a backup first.`

const clusterJoinDescription = `Makes the empty directory DIR a new member of the cluster that -peer belongs to.
It only prepares the directory and can be repeated. Once the member is started,
it contacts the peer, copies the data and becomes a voter.`

func clusterCommand(c *console) *cli.Command {
	return c.newParent("cluster", "set up, inspect or change a cluster", "Works on a cluster of brokers that replicate all data.",
		clusterInitCommand(c), clusterJoinCommand(c), clusterPrepareCommand(c), clusterStatusCommand(c), clusterAddCommand(c), clusterRemoveCommand(c),
		clusterTransferCommand(c), clusterUpgradeCommand(c), clusterReplaceCommand(c), clusterRecoverCommand(c))
}

// memberSetup is a command that prepares the directory of a member.
type memberSetup struct {
	*command
	data, advertise string
	json            bool
}

func (c *console) newMemberSetup(name, summary, description string) *memberSetup {
	s := &memberSetup{command: c.newCommand(name, "", summary, description)}
	s.stringFlag(&s.data, "data", "the data directory `DIR`, as for serve")
	s.boolFlag(&s.json, "json", "print JSON")
	return s
}

const (
	advertiseUsage = "`HOST:PORT` at which the other members reach this one; not the port of the HTTP API"
	peerUsage      = "the advertised `HOST:PORT` of any member of the cluster"
)

// load reports the first of the errors in the flags, or reads the broker's settings. It returns nil
// after reporting a failure, with the exit code.
func (s *memberSetup) load(flags ...error) (*config.Config, int) {
	if err := platform.CheckBroker(); err != nil {
		return nil, s.failed(err)
	}
	if err := cmp.Or(s.notEmpty("data"), cmp.Or(flags...)); err != nil {
		return nil, s.usageError(err)
	}
	cfg, err := config.Load(s.c.environ, s.data)
	if err != nil {
		return nil, s.usageError(err)
	}
	return cfg, exit.OK
}

func required(name, address string) error {
	if address == "" {
		return errors.New("-" + name + " is required, as HOST:PORT")
	}
	return nil
}

// failed reports an error and returns its exit code.
func (s *memberSetup) failed(err error) int {
	if errors.Is(err, broker.ErrLocked) {
		err = fmt.Errorf("%w; stop the broker first", err)
	}
	s.note("%v", err)
	return exit.CodeOf(err)
}

// report prints the outcome and the next step.
func (s *memberSetup) report(dir string, id cluster.Identity, created bool, what string) {
	if s.json {
		fields := map[string]any{"data": dir, "nodeId": id.Member, "raftAddr": id.Address, "created": created, "clusterId": nil}
		if !id.Cluster.IsZero() {
			fields["clusterId"] = id.Cluster.String()
		}
		printJSON(s.c.stdout, fields)
		return
	}
	verb := "is now"
	if !created {
		verb = "was already"
	}
	s.c.printf("%s %s member %d at %s, %s\n", escape(dir), verb, id.Member, escape(id.Address), escape(what))
	s.note("start it with: QUEEN_RAFT_TOKEN=SECRET queend -data %s", shellQuote(dir))
}

// noteCopy says what space a new member needs. Only the leader knows the number.
func (s *memberSetup) noteCopy(dir string) {
	if free, known := platform.FreeSpace(dir); known && !s.json {
		s.note("it needs as much disk space as the data of another member takes, and waits if it has less; %d bytes are free", free)
	}
}

// found makes a directory the first member of a cluster, and says what becomes of a single node's data.
func (s *memberSetup) found(cfg *config.Config) (id cluster.Identity, created bool, err error) {
	dir := cfg.Broker.Dir
	if need, err := cluster.InitBytes(dir); err == nil && need > 0 { // Init reports the error
		if err := s.c.checkSpace(dir, need); err != nil {
			return id, false, err
		}
		s.note("converting %s", spaceText(dir, need))
	}
	if id, created, err = server.InitMember(cfg, s.advertise, s.c.stderr); err != nil {
		return id, false, err
	}
	if n, path, err := cluster.LeftAside(cfg.Broker); err != nil {
		s.note("cannot tell whether the spool has set records aside: %v", err)
	} else if n > 0 {
		s.note("%s holds %s that the single node had set aside; the files stay there, "+
			"but the cluster does not replicate them, and queend spool does not show them", path, count(int64(n), "record"))
	}
	return id, created, nil
}

func clusterInitCommand(c *console) *cli.Command {
	s := c.newMemberSetup("cluster init", "prepare the first member of a new cluster", clusterInitDescription)
	s.spaceFlag()
	s.stringFlag(&s.advertise, "advertise", advertiseUsage)
	return s.action(0, 0, func() int {
		cfg, code := s.load(required("advertise", s.advertise))
		if cfg == nil {
			return code
		}
		id, created, err := s.found(cfg)
		if err != nil {
			return s.failed(err)
		}
		s.report(cfg.Broker.Dir, id, created, "of cluster "+id.Cluster.String())
		if !s.json {
			s.note("SECRET is the same for all members; openssl rand -hex 32 makes one")
			s.note("add two more members with: queend cluster join -data DIR -advertise HOST:PORT -peer %s", shellQuote(id.Address))
		}
		return exit.OK
	})
}

func clusterJoinCommand(c *console) *cli.Command {
	s := c.newMemberSetup("cluster join", "prepare a further member of a cluster", clusterJoinDescription)
	var peer string
	s.stringFlag(&s.advertise, "advertise", advertiseUsage)
	s.stringFlag(&peer, "peer", peerUsage)
	return s.action(0, 0, func() int {
		cfg, code := s.load(required("advertise", s.advertise), required("peer", peer))
		if cfg == nil {
			return code
		}
		id, created, err := cluster.Join(cfg.Broker.Dir, s.advertise, peer)
		if err != nil {
			return s.failed(err)
		}
		what := "which joins through " + id.Peer
		if !id.Cluster.IsZero() {
			what = "of cluster " + id.Cluster.String()
		}
		s.report(cfg.Broker.Dir, id, created, what)
		if created {
			s.noteCopy(cfg.Broker.Dir)
		}
		return exit.OK
	})
}
