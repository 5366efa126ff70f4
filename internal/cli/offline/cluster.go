package offline

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cluster"
	"queend/internal/config"
	"queend/internal/disk/datadir"
	"queend/internal/platform"
	"queend/internal/server"
)

const clusterInitDescription = `Makes DIR the first member of a new cluster. DIR is empty, or belongs to a single
node that has been stopped, whose data the cluster then takes over. Run it with
the environment of the broker. It only prepares the directory and can be repeated.

A member cannot become a single node again, so take a backup first.`

const clusterJoinDescription = `Makes the empty directory DIR a new member of the cluster that -peer belongs to.
It only prepares the directory and can be repeated. Once the member is started,
it contacts the peer, copies the data and becomes a voter.`

// memberSetup is a command that prepares the directory of a member.
type memberSetup struct {
	*command.Command
	data, advertise string
	json            bool
}

func newMemberSetup(c *command.Console, name, summary, description string) *memberSetup {
	s := &memberSetup{Command: command.New(c, name, "", summary, description)}
	s.StringFlag(&s.data, "data", "the data directory `DIR`, as for serve")
	s.BoolFlag(&s.json, "json", "print JSON")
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
	if err := cmp.Or(s.NotEmpty("data"), cmp.Or(flags...)); err != nil {
		return nil, s.UsageError(err)
	}
	cfg, err := config.Load(s.Environ, s.data)
	if err != nil {
		return nil, s.UsageError(err)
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
	if errors.Is(err, datadir.ErrLocked) {
		err = fmt.Errorf("%w; stop the broker first", err)
	}
	s.Note("%v", err)
	return exit.CodeOf(err)
}

// report prints the outcome and the next step.
func (s *memberSetup) report(dir string, id cluster.Identity, created bool, what string) {
	if s.json {
		fields := map[string]any{"data": dir, "nodeId": id.Member, "raftAddr": id.Address, "created": created, "clusterId": nil}
		if !id.Cluster.IsZero() {
			fields["clusterId"] = id.Cluster.String()
		}
		command.PrintJSON(s.Stdout, fields)
		return
	}
	verb := "is now"
	if !created {
		verb = "was already"
	}
	s.Printf("%s %s member %d at %s, %s\n",
		command.Escape(dir), verb, id.Member, command.Escape(id.Address), command.Escape(what))
	s.Note("start it with: QUEEN_RAFT_TOKEN=SECRET queend -data %s", command.ShellQuote(dir))
}

// noteCopy says what space a new member needs. Only the leader knows the number.
func (s *memberSetup) noteCopy() {
	if !s.json {
		s.Note("it needs as much disk space as the data of another member takes, and waits if it has less")
	}
}

// found makes a directory the first member of a cluster, and says what becomes of a single node's data.
func (s *memberSetup) found(cfg *config.Config) (id cluster.Identity, created bool, err error) {
	dir := cfg.Broker.Dir
	if need, err := cluster.InitBytes(dir); err == nil && need > 0 { // Init reports the error
		if err := s.CheckSpace(dir, need); err != nil {
			return id, false, err
		}
		s.Note("converting %s", command.SpaceText(dir, need))
	}
	return server.InitMember(cfg, s.advertise, s.Stderr)
}

func ClusterInitCommand(c *command.Console) *cli.Command {
	s := newMemberSetup(c, "cluster init", "prepare the first member of a new cluster", clusterInitDescription)
	s.SpaceFlag()
	s.StringFlag(&s.advertise, "advertise", advertiseUsage)
	return s.Action(0, 0, func() int {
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
			s.Note("SECRET is the same for all members; openssl rand -hex 32 makes one")
			s.Note("add two more members with: queend cluster join -data DIR -advertise HOST:PORT -peer %s", command.ShellQuote(id.Address))
		}
		return exit.OK
	})
}

func ClusterJoinCommand(c *command.Console) *cli.Command {
	s := newMemberSetup(c, "cluster join", "prepare a further member of a cluster", clusterJoinDescription)
	var peer string
	s.StringFlag(&s.advertise, "advertise", advertiseUsage)
	s.StringFlag(&peer, "peer", peerUsage)
	return s.Action(0, 0, func() int {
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
			s.noteCopy()
		}
		return exit.OK
	})
}
