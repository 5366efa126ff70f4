package offline

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/cluster"
	"queend/internal/config"
)

const clusterPrepareDescription = `Prepares DIR for a start, with the same command on every member. Run it before each
start, with the environment of the broker. A member's directory is left as it is.
An empty one joins the cluster, in place of the member that had its address.

The first of -members founds the cluster, but only if all others run and say that
they have never been in one. Until it knows, it waits. It asks for /health on
their hosts, so all must have the same PORT, and all or none must use TLS.`

func ClusterPrepareCommand(c *command.Console) *cli.Command {
	s := newMemberSetup(c, "cluster prepare", "found or join a cluster as needed, in a start script", clusterPrepareDescription)
	var list string
	s.StringFlag(&s.advertise, "advertise", advertiseUsage)
	s.StringFlag(&list, "members", "the advertised addresses of all members as a `LIST` with commas, in the same order everywhere")
	s.SpaceFlag()
	return s.Action(0, 0, func() int {
		members := strings.Split(strings.Join(strings.Fields(list), ""), ",")
		cfg, code := s.load(required("advertise", s.advertise), checkMembers(members, s.advertise))
		if cfg == nil {
			return code
		}
		dir, peer := cfg.Broker.Dir, members[0]
		switch is, err := cluster.IsMember(dir); {
		case err != nil:
			return s.failed(err)
		case is && s.json:
			command.PrintJSON(c.Stdout, map[string]any{"data": dir, "created": false})
			return exit.OK
		case is:
			c.Printf("%s is already a member's directory\n", command.Escape(dir))
			return exit.OK
		}
		if peer == s.advertise {
			peer = s.awaitVerdict(members[1:])
		}
		if peer == "" {
			id, created, err := s.found(cfg)
			if err != nil {
				return s.failed(err)
			}
			s.report(dir, id, created, "of cluster "+id.Cluster.String())
			return exit.OK
		}
		id, _, err := cluster.Replace(cluster.Replacement{Dir: dir, Peer: peer, Advertise: s.advertise})
		if err != nil {
			return s.failed(err)
		}
		s.report(dir, id, true, "which joins through "+id.Peer)
		return exit.OK
	})
}

func checkMembers(members []string, self string) error {
	for i, address := range members {
		if _, _, err := net.SplitHostPort(address); err != nil || slices.Index(members, address) != i {
			return fmt.Errorf("-members: %q is not HOST:PORT, or is listed twice", address)
		}
	}
	if len(members) < 3 || !slices.Contains(members, self) {
		return errors.New("-members must list all members, at least three, and the address of -advertise among them")
	}
	return nil
}

// awaitVerdict returns one of the others that is in a cluster, or "" once all have said in one round
// that they are in none. Silence decides nothing, because a member that is down may have the data.
func (s *memberSetup) awaitVerdict(others []string) (peer string) {
	// As for queend health, a certificate is for another name, nothing secret is sent, and no proxy is used.
	caller := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer caller.CloseIdleConnections()
	own := config.LocalURL(config.NewEnvironment(s.Environ))
	for said := ""; ; time.Sleep(500 * time.Millisecond) {
		var unknown []string
		for _, address := range others {
			if in, err := s.isInCluster(caller, own, address); err != nil {
				unknown = append(unknown, fmt.Sprintf("%s (%v)", address, err))
			} else if in {
				return address
			}
		}
		if len(unknown) == 0 {
			return ""
		}
		if now := strings.Join(unknown, ", "); now != said {
			said = now
			s.Note("waiting to hear from %s whether a cluster exists", now)
		}
	}
}

// isInCluster asks the member at a peer address, on the scheme and port of the URL own.
func (s *memberSetup) isInCluster(caller *http.Client, own, address string) (bool, error) {
	u, err := url.Parse(own)
	if err != nil {
		return false, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false, err
	}
	u.Host = net.JoinHostPort(host, u.Port())
	health, err := remote.GetHealth(s.Console, caller, u.String(), "")
	if err != nil {
		return false, err
	}
	raft, _ := health.Report["raft"].(map[string]any)
	version, ok := raft["clusterVersion"].(float64)
	if !ok {
		return false, fmt.Errorf("%s is still starting, or is a single node", u)
	}
	return version > 0 || raft["term"] != 0.0, nil
}
