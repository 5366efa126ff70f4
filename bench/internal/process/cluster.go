package process

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"queend/bench/internal/client"
)

// NewCluster describes a server that consists of several processes. It is measured as their sum.
// choose returns the member that clients talk to, or an error while the cluster is not ready.
func NewCluster(dir string, members []*Process, choose func(context.Context) (*Process, error)) *Process {
	return &Process{Dir: dir, Target: client.NewTarget(), Members: members, choose: choose}
}

// startMembers starts the members that are not running, and waits until the cluster is ready.
func (p *Process) startMembers(ctx context.Context) error {
	for _, m := range p.Members {
		if m.running() {
			continue
		}
		addr, err := m.Spawn()
		if err != nil {
			p.Kill()
			return err
		}
		m.Target.Set(addr)
	}
	ctx, cancel := context.WithTimeout(ctx, bootLimit)
	defer cancel()
	for {
		chosen, err := p.choose(ctx)
		if err == nil {
			addr, err := chosen.Target.Wait(ctx)
			p.Target.Set(addr)
			return err
		}
		if slices.ContainsFunc(p.Members, func(m *Process) bool { return !m.running() }) || ctx.Err() != nil {
			p.Kill()
			return fmt.Errorf("starting %s: %w\n%s", p.Dir, errors.Join(err, context.Cause(ctx)), p.LogTail(10))
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (p *Process) running() bool {
	select {
	case <-p.Exited:
		return false
	default:
		return p.cmd != nil
	}
}

func (p *Process) memberLogs(lines int) string {
	var tails []string
	for _, m := range p.Members {
		tails = append(tails, m.LogTail(lines))
	}
	return strings.Join(tails, "\n")
}

// FreeAddresses returns n different loopback addresses that are currently unused.
func FreeAddresses(n int) (addresses []string, err error) {
	for len(addresses) < n {
		port, err := freePort()
		if err != nil {
			return nil, err
		}
		promisedPorts.Store(port, true)
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	return addresses, nil
}
