package peers

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// clusterSize is the number of members of every replicated system.
const clusterSize = 3

// queendCluster is a cluster of brokers. The load goes to its leader, or to one follower.
type queendCluster struct {
	*Queend
	role string // of the member that gets the load
}

func newQueendCluster(w *Factory, dir string, s load.Shape, role string) (load.System, error) {
	addresses, err := process.FreeAddresses(clusterSize)
	if err != nil {
		return nil, err
	}
	secret := make([]byte, 32)
	rand.Read(secret)
	var members []*process.Process
	for i, address := range addresses {
		m, err := process.NewBroker(w.Binary, filepath.Join(dir, strconv.Itoa(i)), append([]string{"QUEEN_RAFT_TOKEN=" + hex.EncodeToString(secret)}, s.Env...)...)
		if err != nil {
			return nil, err
		}
		setUp := []string{"cluster", "init", "-data", m.DataDir(), "-advertise", address}
		if i > 0 {
			setUp = []string{"cluster", "join", "-data", m.DataDir(), "-advertise", address, "-peer", addresses[0]}
		}
		if out, err := exec.Command(w.Binary, setUp...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("queend %v: %w: %s", setUp, err, out)
		}
		members = append(members, m)
	}
	c := &queendCluster{role: role}
	server := process.NewCluster(dir, members, func(ctx context.Context) (*process.Process, error) { return c.member(ctx, role) })
	c.Queend = &Queend{pusherHTTP: newPusher(server, s), env: append([]string{"QUEEN_FSYNC=always"}, s.Env...), shape: s}
	return c, nil
}

func (c *queendCluster) Promise() string {
	return "three members, with all load sent to a " + c.role + "; synced means by a majority; " + c.Queend.Promise()
}

// member returns a member with a role, provided that all are healthy.
func (c *queendCluster) member(ctx context.Context, role string) (found *process.Process, err error) {
	for _, m := range c.Server().Members {
		var health struct{ Raft struct{ Role string } }
		if err := askOnce(ctx, m, "GET", "/health", nil, 200, &health); err != nil {
			return nil, err
		}
		if health.Raft.Role == role {
			found = m
		}
	}
	if found == nil {
		return nil, errors.New("no member is a " + role)
	}
	return found, nil
}

func askOnce(ctx context.Context, m *process.Process, method, path string, body []byte, want int, answer any) error {
	c := client.Caller{Target: m.Target}
	defer c.Close()
	return c.Ask(ctx, method, path, body, want, answer)
}

func (c *queendCluster) Leader(ctx context.Context) (*process.Process, error) {
	return c.member(ctx, "leader")
}

func (c *queendCluster) Probe(ctx context.Context, through *process.Process) error {
	var results []struct{ Status string }
	err := askOnce(ctx, through, "POST", "/api/v1/push", []byte(`{"items":[{"queue":"probe","payload":1}]}`), 201, &results)
	if err == nil && (len(results) != 1 || results[0].Status != "queued") {
		err = fmt.Errorf("the push was answered %v", results)
	}
	return err
}
