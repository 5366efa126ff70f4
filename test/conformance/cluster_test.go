package conformance

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"queend/test/harness"
)

// clustered replaces each broker of the suite with a cluster of three members.
var clustered = os.Getenv("QUEEND_CLUSTER") != ""

// followerOnly leaves out the run through the leader, to save time.
var followerOnly = os.Getenv("QUEEND_CLUSTER") == "follower"

// Reasons for singleNodeOnly.
const (
	needsTheKey = "no member leads without the encryption key of the cluster (CL27)"
	needsFsync  = "a member refuses any QUEEN_FSYNC but always (CL3)"
)

// singleNodeOnly skips the rest of a test, which cannot hold for a cluster.
func singleNodeOnly(t *testing.T, reason string) {
	t.Helper()
	if clustered {
		t.Skip("only for a single node: " + reason)
	}
}

// broker is what a test talks to: a single node, or one member of a cluster. Starting and ending it
// starts and ends the whole cluster.
type broker struct {
	*harness.Broker
	cluster *harness.Cluster // nil for a single node
}

// memberOf returns a broker for a cluster that is not started yet.
func memberOf(c *harness.Cluster) *broker { return &broker{c.Members[0], c} }

// Start chooses a follower, so that every request is forwarded. The run through the event loop
// chooses the leader, because only its loop serves requests.
func (b *broker) Start() error {
	if b.cluster == nil {
		return b.Broker.Start()
	}
	for _, m := range b.cluster.Members {
		m.Env = b.Env
	}
	if err := b.cluster.Start(); err != nil {
		return err
	}
	choose := b.cluster.Follower
	if *throughLoop {
		choose = b.cluster.Leader
	}
	chosen, err := choose()
	if err == nil {
		b.Broker = chosen
	}
	return err
}

func (b *broker) members() []*harness.Broker {
	if b.cluster == nil {
		return []*harness.Broker{b.Broker}
	}
	return b.cluster.Members
}

func (b *broker) Kill() {
	for _, m := range b.members() {
		m.Kill()
	}
}

// Stop ends the member that the test talks to first, so that it stops as a part of a whole cluster.
func (b *broker) Stop() {
	if b.Broker.Stop(); b.cluster != nil {
		b.cluster.Stop()
	}
}

func (b *broker) Signal(sig syscall.Signal) error {
	for _, m := range b.members() {
		if err := m.Signal(sig); err != nil {
			return err
		}
	}
	return nil
}

// Log returns the logs of all members.
func (b *broker) Log() string {
	var all strings.Builder
	for _, m := range b.members() {
		all.WriteString(m.Log())
	}
	return all.String()
}

func (b *broker) Close() error {
	if b.cluster == nil {
		return b.Broker.Close()
	}
	return b.cluster.Close()
}

func TestS9_RaftRoutesListTheMembers(t *testing.T) {
	e := shared(t)
	voters := 1
	if clustered {
		voters = 3
	}
	e.get("/api/v1/raft/status").obj(http.StatusOK).is("singleNode", !clustered, "voters", voters, "ready", true)
	for _, route := range []string{"members", "liveness"} {
		e.get("/api/v1/raft/"+route).obj(http.StatusOK).at("members", voters-1).is("role", "voter")
	}
	if e.get("/api/v1/raft/digest").obj(http.StatusOK).str("digest") == "" {
		t.Error("the digest is empty")
	}
}
