package harness

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Cluster runs the members of a cluster on the loopback interface. Each member is a [Broker] that
// keeps its ports, so a test ends one with Kill or Stop and brings it back with Spawn or Start.
// Start and Close must not run concurrently with other methods.
type Cluster struct {
	Members []*Broker
	Peers   []string // the advertised address of each member
	Secret  string   // QUEEN_RAFT_TOKEN

	reservations []io.Closer // of the peer ports
}

// ErrTimeout means that a cluster did not reach the awaited state.
var ErrTimeout = errors.New("timed out")

// NewCluster prepares the directories of size members under dir, with "queend cluster init" and
// "queend cluster join". It starts nothing. The caller must call Close, also after an error.
func NewCluster(dir string, size int, env ...string) (*Cluster, error) {
	return newCluster(dir, size, "", env)
}

func newCluster(dir string, size int, program string, env []string) (*Cluster, error) {
	secret := make([]byte, 32)
	rand.Read(secret)
	c := &Cluster{Secret: hex.EncodeToString(secret)}
	for i := range size {
		b := New(filepath.Join(dir, "member"+strconv.Itoa(i+1)), env...)
		b.Program = program
		if err := c.Add(b); err != nil {
			return c, err
		}
	}
	return c, nil
}

// Add prepares the directory of one more member, which founds the cluster if it is the first and
// otherwise joins through the first. It does not start the member.
func (c *Cluster) Add(b *Broker) error {
	port, reservation, err := reservePort()
	if err != nil {
		return err
	}
	b.KeepPort, b.secret = true, c.Secret
	address := b.host() + ":" + port
	c.Members, c.Peers, c.reservations = append(c.Members, b), append(c.Peers, address), append(c.reservations, reservation)
	if err := os.MkdirAll(b.Dir, 0o700); err != nil {
		return err
	}
	if len(c.Members) == 1 {
		return b.Run("cluster", "init", "-advertise", address)
	}
	return b.Run("cluster", "join", "-advertise", address, "-peer", c.Peers[0])
}

// ClusterForTest is NewCluster for three members in a temporary directory. When the test ends, it
// closes the cluster and, if the test has failed, prints the ends of the logs.
func ClusterForTest(t testing.TB, env ...string) *Cluster {
	t.Helper()
	return ClusterOfProgram(t, "", env...)
}

// ClusterOfProgram is ClusterForTest for members that are prepared with, and run, a [Broker.Program].
func ClusterOfProgram(t testing.TB, program string, env ...string) *Cluster {
	t.Helper()
	if err := trackSources(); err != nil {
		t.Fatal(err)
	}
	c, err := newCluster(t.TempDir(), 3, program, env)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(c.LogTail(25))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Start starts the members that are not running, and waits until each is a healthy voter.
func (c *Cluster) Start() error {
	for _, b := range c.Members {
		if !b.Running() {
			if err := b.Spawn(); err != nil {
				return err
			}
		}
	}
	return c.AwaitHealthy()
}

// AwaitHealthy waits until each member is a healthy voter. It fails if one is not running.
func (c *Cluster) AwaitHealthy() error {
	return c.await("all members to be healthy voters", func() (bool, error) {
		for i, b := range c.Members {
			if !b.Running() {
				return false, fmt.Errorf("member %d has exited", i+1)
			}
			if ready, _ := b.role(); !ready || b.voters() < len(c.Members) {
				return false, nil
			}
		}
		return true, nil
	})
}

// Leader waits until a running member leads and serves requests, and returns it.
func (c *Cluster) Leader() (*Broker, error) { return c.find("leader") }

// Follower waits until a running member follows a leader and is healthy, and returns it.
func (c *Cluster) Follower() (*Broker, error) { return c.find("follower") }

func (c *Cluster) find(want string) (found *Broker, err error) {
	err = c.await("a "+want, func() (bool, error) {
		for _, b := range c.Members {
			if !b.Running() {
				continue
			}
			if ready, role := b.role(); ready && role == want {
				found = b
				return true, nil
			}
		}
		return false, nil
	})
	return found, err
}

// AwaitEqualDigests waits until all members report the digest of their state at the same LSN, and
// fails if those differ.
func (c *Cluster) AwaitEqualDigests() error {
	return c.await("equal digests at one LSN", func() (bool, error) {
		pages := make([]struct {
			LSN    uint64
			Digest string
		}, len(c.Members))
		for i, b := range c.Members {
			status, body := b.ask("/api/v1/raft/digest")
			if status != http.StatusOK || json.Unmarshal(body, &pages[i]) != nil || pages[i].LSN != pages[0].LSN {
				return false, nil
			}
			if pages[i].Digest == "" || pages[i] != pages[0] {
				return false, fmt.Errorf("member 1 has %+v, but member %d has %+v", pages[0], i+1, pages[i])
			}
		}
		return true, nil
	})
}

func (c *Cluster) await(what string, done func() (bool, error)) error {
	for end := time.Now().Add(startTimeout); ; time.Sleep(20 * time.Millisecond) {
		ok, err := done()
		if err == nil && !ok && time.Now().After(end) {
			err = ErrTimeout
		}
		if err != nil {
			return fmt.Errorf("waiting for %s: %w\n%s", what, err, c.LogTail(20))
		}
		if ok {
			return nil
		}
	}
}

// Kill ends all members with SIGKILL.
func (c *Cluster) Kill() { c.each((*Broker).Kill) }

// Stop shuts all members down gracefully.
func (c *Cluster) Stop() { c.each((*Broker).Stop) }

func (c *Cluster) each(do func(*Broker)) {
	var all sync.WaitGroup
	for _, b := range c.Members {
		all.Go(func() { do(b) })
	}
	all.Wait()
}

// LogTail returns the last lines of each member's log.
func (c *Cluster) LogTail(lines int) (text string) {
	for i, b := range c.Members {
		text += fmt.Sprintf("log of member %d:\n%s\n", i+1, b.LogTail(lines))
	}
	return text
}

// Close closes every member and releases the peer ports.
func (c *Cluster) Close() (err error) {
	for i, b := range c.Members {
		err = errors.Join(err, b.Close(), c.reservations[i].Close())
	}
	return err
}

// probe gives up soon, because a test may have paused the member with SIGSTOP.
var probe = http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// ask returns the status and the body of a route that reads, or 0 if there is no response.
func (b *Broker) ask(path string) (status int, body []byte) {
	resp, err := b.Get(&probe, path)
	if err != nil {
		return 0, nil
	}
	return resp.Status, resp.Body
}

// role returns what /health says about a member.
func (b *Broker) role() (ready bool, role string) {
	var health struct{ Raft struct{ Role string } }
	status, body := b.ask("/health")
	if json.Unmarshal(body, &health) != nil {
		return false, ""
	}
	return status == http.StatusOK, health.Raft.Role
}

var voterSample = regexp.MustCompile(`(?m)^queend_raft_member_voter\{.*\} 1$`)

// voters returns how many voters a member knows.
func (b *Broker) voters() int {
	_, page := b.ask("/metrics/prometheus")
	return len(voterSample.FindAll(page, -1))
}
