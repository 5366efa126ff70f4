//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"queend/api/wire"
	"queend/client"
	"queend/test/fusedisk"
)

// sickness is a fault that leaves one member half alive, until heal.
type sickness struct {
	name   string
	inject func(*member)
	named  bool // the status must show that the member cannot be counted on
	loops  bool // inject is repeated, and clients cannot rely on the member
}

var sicknesses = []sickness{
	{name: "full-disk", inject: (*member).fillDisk, named: true},
	{name: "hung-disk", inject: (*member).hangDisk, named: true},
	{name: "slow-disk", inject: func(m *member) { m.delaySyncs(m.h.between(150*time.Millisecond, 500*time.Millisecond)) }},
	{name: "failing-flushes", inject: (*member).failFlushes, named: true},
	{name: "stop-loop", inject: func(m *member) { m.stop(); m.start() }, loops: true},
	{name: "kill-loop", inject: func(m *member) { m.kill(); m.start() }, loops: true},
}

// The endings of the name of a sickness whose effect on clients is checked.
const ofLeader, ofFollower = "/leader", "/follower"

// longSickness outlasts resumeLimit, and two of the pauses between a member's handovers (CL29).
const longSickness = 22 * time.Second

// fillDisk leaves little room on the disk, or none.
func (m *member) fillDisk() {
	m.h.expectDiskErrors()
	m.disk.Locked(func() { m.disk.Full = true })
	if m.h.rng.IntN(4) == 0 {
		m.diskFailed, m.mayExit = true, true
		m.failWrites("/", syscall.ENOSPC)
	}
}

func (m *member) hangDisk() {
	syncsOnly := m.h.rng.IntN(2) == 0
	m.h.note("the disk of %s hangs, only in syncs: %t", m, syncsOnly)
	m.disk.Hang(syncsOnly)
}

// failFlushes leaves the Raft log working, but not the segments or not the checkpoints.
func (m *member) failFlushes() {
	m.failWrites([]string{"/segments/", "/segments/", "/checkpoints/"}[m.h.rng.IntN(3)], syscall.EIO)
}

// failWrites refuses to create or write the files whose path contains a text.
func (m *member) failWrites(part string, errno syscall.Errno) {
	m.h.note("writes to %s of %s fail: %v", part, m, errno)
	m.disk.Locked(func() {
		m.disk.Fail = func(kind fusedisk.Kind, path string) syscall.Errno {
			if (kind == fusedisk.OpWrite || kind == fusedisk.OpLink) && strings.Contains(path, part) {
				return errno
			}
			return 0
		}
	})
}

// stop ends the process with SIGTERM.
func (m *member) stop() {
	m.checkAlive()
	m.h.note("stop %s", m)
	m.Stop()
	m.started = false
	m.admit(m.writable.Load())
}

// sicken makes one member of a healthy cluster sick. Within resumeLimit the others must do without it and
// say so, and from then on every push must succeed.
func (h *history) sicken() {
	h.awaitNoProblem() // or what an earlier fault has left would be taken for the sickness
	s, m, role := sicknesses[h.seed%len(sicknesses)], h.leader(), ofLeader
	if h.rng.IntN(2) == 0 {
		m, role = h.except(m)[0], ofFollower
	}
	var least time.Duration
	if h.rng.IntN(5) == 0 && !testing.Short() {
		least = longSickness
		h.counts["long sicknesses"]++
	}
	h.announce(s.name + role)
	s.inject(m)
	began, via := time.Now(), h.except(m)
	if !s.loops && !m.mayExit {
		via = append(via, m)
	}
	p, endProbes := h.probe(via, began)
	defer endProbes()

	var noticedAt, relapseAt time.Duration
	for steady := false; !steady || noticedAt == 0 || time.Since(began) < least; h.sleep(100 * time.Millisecond) {
		now := time.Since(began)
		if s.loops && now >= relapseAt {
			if relapseAt > 0 {
				s.inject(m)
			}
			relapseAt = time.Since(began) + h.between(100*time.Millisecond, 2*time.Second)
		}
		var err error
		steady, err = p.steadySince(noticedAt)
		h.must(err)
		switch err := h.checkStatus(m, s); {
		case err == nil && noticedAt == 0:
			h.note("the others do without %s", m)
			noticedAt, steady = now+1, false
		case err != nil && now > resumeLimit+probeLimit, errors.Is(err, errUnnamed) && noticedAt > 0 && m.Running():
			h.must(fmt.Errorf("%.1f s after %s: %w", now.Seconds(), s.name, err))
		case err != nil:
			noticedAt = 0
		}
	}
	endProbes()
	_, err := p.steadySince(noticedAt)
	h.must(err)
	h.outage = p.failedAt
	h.heal()
	h.awaitNoProblem()
}

// awaitNoProblem waits until every member counts on all others.
func (h *history) awaitNoProblem() {
	h.await("the status to show no problem", func() bool {
		return !slices.ContainsFunc(h.members, func(m *member) bool {
			view, err := m.view()
			return err != nil || view.Spare != len(h.members)-h.majority()
		})
	})
}

// probe pushes through some members in turn. end waits for the pushes that are under way.
func (h *history) probe(via []*member, began time.Time) (p *progress, end func()) {
	p = new(progress)
	running, stop := context.WithCancel(h.ctx)
	var probes sync.WaitGroup
	probes.Go(func() {
		for i := 0; running.Err() == nil; i++ {
			m := via[i%len(via)]
			probes.Go(func() {
				ctx, cancel := context.WithTimeout(h.ctx, probeLimit)
				defer cancel()
				at := time.Since(began)
				err := h.ledger.push(ctx, m.URL, h.ledger.newMessage())
				if h.judgeRequest(err); err != nil {
					err = fmt.Errorf("through %s: %w", m, err)
				}
				p.record(at, err)
			})
			time.Sleep(100 * time.Millisecond)
		}
	})
	return p, func() { stop(); probes.Wait() }
}

var errUnnamed = errors.New("the status hides a sick member")

// checkStatus returns nil if all other members follow a healthy one, and name the sick one where they must.
func (h *history) checkStatus(sick *member, s sickness) error {
	for _, m := range h.members {
		if m == sick {
			continue
		}
		view, err := m.view()
		if err != nil {
			return err
		}
		counted := slices.ContainsFunc(view.Members, func(other client.ClusterMember) bool {
			return other.ID == sick.id && other.Reachable && other.Problem == ""
		})
		if s.named && (counted || view.Spare >= len(h.members)-h.majority()) {
			return fmt.Errorf("%w: %s says of %s (id %d): %+v", errUnnamed, m, sick, sick.id, view)
		}
		if leader := wire.OrZero(view.Leader); leader == 0 || leader == sick.id {
			return fmt.Errorf("no healthy member leads: %s says that the leader is %d, and %s is %d", m, leader, sick,
				sick.id)
		}
	}
	return nil
}

// view returns the cluster as the member sees it.
func (m *member) view() (view client.Cluster, err error) {
	err = call(m.h.ctx, "GET", m.URL+"/api/v1/raft/members", nil, &view)
	return view, err
}
