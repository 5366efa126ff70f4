package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"queend/internal/cluster"
	"queend/internal/cluster/peer"
	"queend/internal/disk/datadir"
)

// memberSettings holds the QUEEN_RAFT_* settings. They do not make a broker a member of a cluster:
// its data directory does.
type memberSettings struct {
	token, cert, key, ca string
	listen               string
	skewMS               int64
	allowFewer           bool
	tokenFile            bool  // QUEEN_RAFT_TOKEN_FILE is set, though the file may be unreadable
	invalid              error // the first invalid value, which stops only a member
}

var clusterSettings = []Setting{
	{Name: "QUEEN_RAFT_TOKEN", Default: "", Effect: "secret that the members of a cluster share, 64 hex characters; a list of two rotates it", Secret: true,
		member: true, set: text(func(c *Config) *string { return &c.member.token })},
	{Name: "QUEEN_RAFT_TLS_CERT", Default: "", Effect: "PEM file of this member's certificate, instead of QUEEN_RAFT_TOKEN", Path: true,
		member: true, set: text(func(c *Config) *string { return &c.member.cert })},
	{Name: "QUEEN_RAFT_TLS_KEY", Default: "", Effect: "PEM file of that certificate's private key", Path: true,
		member: true, set: text(func(c *Config) *string { return &c.member.key })},
	{Name: "QUEEN_RAFT_TLS_CA", Default: "", Effect: "PEM file of the authority that signs the certificates of all members", Path: true,
		member: true, set: text(func(c *Config) *string { return &c.member.ca })},
	{Name: "QUEEN_RAFT_LISTEN", Default: "", Effect: "host:port to listen on for other members; defaults to the advertised address",
		member: true, set: setPeerListen},
	{Name: "QUEEN_RAFT_MAX_CLOCK_SKEW_MS", Default: "500", Effect: "time that a new leader adds to the leases it takes over, in ms",
		member: true, set: number(0, func(c *Config) *int64 { return &c.member.skewMS })},
	{Name: "QUEEN_RAFT_ALLOW_FEWER_VOTERS", Default: "false", Effect: "serve requests in a cluster of fewer than three voters, which survives no failure",
		member: true, set: toggle(func(c *Config) *bool { return &c.member.allowFewer })},
}

func setPeerListen(c *Config, text string) error {
	if _, _, err := net.SplitHostPort(text); err != nil {
		return fmt.Errorf("%q is not an address with a port, such as 0.0.0.0:7400", text)
	}
	c.member.listen = text
	return nil
}

// maxClockSkew keeps the setting from overflowing a duration.
const maxClockSkew = 24 * time.Hour

// Member returns the settings of the cluster member that the data directory belongs to, without
// Broker and Wall. For a single node it returns nil and adds notices about the ignored settings. It
// changes nothing on disk. A mistake in the settings wraps [cluster.ErrSetup].
func (c *Config) Member() (*cluster.Config, error) {
	isMember, err := cluster.IsMember(c.Broker.Dir)
	resumes := c.Broker.Objects.RestoreIfEmpty && errors.Is(err, datadir.ErrRestoring)
	if err != nil && !resumes {
		return nil, err
	}
	m := &c.member
	credentials, err := m.credentials()
	meansMember := isMember || credentials != nil || m.tokenFile
	if meansMember && c.Broker.Objects.RestoreIfEmpty {
		return nil, setupError{errors.New("QUEEN_OBJECT_RESTORE is for a single node: unset it; " +
			`a member that has lost its directory gets the data from the others, after "queend cluster replace"`)}
	}
	if !isMember {
		return nil, c.checkSingle(credentials != nil || m.tokenFile)
	}
	if err = cmp.Or(m.invalid, err); err == nil && credentials == nil {
		err = fmt.Errorf("%s belongs to a member of a cluster, which cannot run as a single node: set QUEEN_RAFT_TOKEN to the secret "+
			"that all members share, or set QUEEN_RAFT_TLS_CERT, QUEEN_RAFT_TLS_KEY and QUEEN_RAFT_TLS_CA", c.Broker.Dir)
	}
	if err != nil {
		return nil, setupError{err}
	}
	skew := time.Duration(min(m.skewMS, maxClockSkew.Milliseconds())) * time.Millisecond
	return &cluster.Config{
		Credentials: credentials, Listen: m.listen, MaxClockSkew: skew, AllowFewerVoters: m.allowFewer, Settings: c.shared(),
	}, nil
}

// credentials returns nil if none are configured.
func (m *memberSettings) credentials() (c *peer.Credentials, err error) {
	switch files := m.cert+m.key+m.ca != ""; {
	case m.token != "" && files:
		return nil, errors.New("QUEEN_RAFT_TOKEN and QUEEN_RAFT_TLS_* are alternatives: unset one of them")
	case m.token != "":
		if c, err = peer.FromSecrets(m.token); err != nil {
			return nil, fmt.Errorf("QUEEN_RAFT_TOKEN: %w", err)
		}
	case !files:
	case m.cert == "" || m.key == "" || m.ca == "":
		return nil, errors.New("QUEEN_RAFT_TLS_CERT, QUEEN_RAFT_TLS_KEY and QUEEN_RAFT_TLS_CA must be set together")
	default:
		if c, err = peer.FromFiles(m.cert, m.key, m.ca); err != nil {
			return nil, fmt.Errorf("QUEEN_RAFT_TLS_CERT, _KEY and _CA: %w", err)
		}
	}
	return c, nil
}

// checkSingle refuses to create a single node where a member was meant. A member whose disk was
// replaced would otherwise start empty and acknowledge writes that its cluster never sees (CL20).
func (c *Config) checkSingle(hasCredentials bool) error {
	if hasCredentials {
		name, err := FirstEntry(c.Broker.Dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if name == "" {
			err := fmt.Errorf("the credentials of a cluster are set, but %s is missing or empty: prepare it with "+
				"\"queend cluster replace\" if it was a member's, \"queend cluster join\" for a further member "+
				"or \"queend cluster init\" for a new cluster, "+
				"or unset QUEEN_RAFT_TOKEN and QUEEN_RAFT_TLS_* to run a single node", c.Broker.Dir)
			return setupError{errors.Join(notYetError{err}, c.member.invalid)}
		}
	}
	for _, v := range c.Values {
		if v.member && v.Source != FromDefault {
			c.Notices = append(c.Notices, v.Name+" is ignored: this is a single node")
		}
	}
	return nil
}

// setupError is a [cluster.ErrSetup] with a message of its own.
type setupError struct{ error }

func (setupError) Is(target error) bool { return target == cluster.ErrSetup }

func (e setupError) Unwrap() error { return e.error }

// MeansMember reports whether variables give the credentials of a cluster, whether or not those are valid.
func MeansMember(environ []string) bool {
	env := NewEnvironment(environ)
	return env.Get("QUEEN_RAFT_TOKEN")+env.Get("QUEEN_RAFT_TOKEN"+FileSuffix)+env.Get("QUEEN_RAFT_TLS_CERT") != ""
}
