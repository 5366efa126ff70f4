package cluster

import (
	"errors"
	"log/slog"
	"net"
	"time"

	"queend/internal/cluster/peer"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/platform"
)

// Config holds the settings of a member.
type Config struct {
	// Broker is used for every broker that the member loads. Its Now must be monotonic, and its
	// OnFail receives the error that stops the member.
	Broker engine.Config
	// Wall returns the system's time in microseconds since 1970, which may step.
	Wall func() int64

	Credentials *peer.Credentials
	Listen      string       // for peers; "" means the advertised address
	APIAddress  *net.TCPAddr // on which this process serves HTTP, so that it is no use to wait for that port

	// MaxClockSkew is added to every lease at a change of leader.
	MaxClockSkew time.Duration
	// AllowFewerVoters lets a cluster serve requests before it has had three voters.
	AllowFewerVoters bool
	// Settings are only compared with those of the other members.
	Settings Settings
	// OnWait, if set, is told what Start is waiting for.
	OnWait func(what string)
	// CheckEmpty, if set, is called before a cluster begins without data, and may refuse that (OS36).
	CheckEmpty func() error

	simulated *raftlog.Machine // in place of this one
}

// ErrSetup is wrapped by the errors that an operator must resolve by changing a setting, a command
// or the directory that is used.
var ErrSetup = errors.New("refused")

// MaxVersion is the highest cluster version that this program knows. The version of a cluster bounds
// what its members write (CL25).
const MaxVersion = datadir.MaxClusterVersion

// minVersion is the lowest cluster version at which this program serves. Its leader raises a lower one by itself.
const minVersion = MaxVersion - 1

// Raft's timing. An election begins after one to two seconds without a leader.
const (
	tickInterval   = 100 * time.Millisecond
	heartbeatTicks = 1
	electionTicks  = 10
)

// The sizes of entries and messages.
const (
	// batchBytes bounds an entry, unless it has a single record.
	batchBytes = 4 << 20
	// batchesInFlight is how many entries the leader proposes before the first is committed. With two,
	// one can be sent while the other is synced. More would only make the batches smaller.
	batchesInFlight = 2
	// messageBytes bounds the entries of one message, and of one read from the log.
	messageBytes = 1 << 20
	// inflightMessages and inflightBytes bound what a follower that catches up has not acknowledged.
	inflightMessages = 256
	inflightBytes    = 32 << 20
)

func (c *Config) logger() *slog.Logger {
	if c.Broker.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return c.Broker.Log
}

func (c *Config) machine() raftlog.Machine {
	if c.simulated != nil {
		return *c.simulated
	}
	return raftlog.Machine{Boot: platform.BootID(), Now: time.Now, ChangedAt: platform.ChangedAt}
}
