//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"queend/test/fusedisk"
	"queend/test/harness"
	"queend/test/linear"
)

// member is one machine of a history, with its namespace, disk, clock and process. Clients use only
// target and writable. The other fields belong to the goroutine that injects the faults.
type member struct {
	*harness.Broker
	h     *history
	index int
	id    uint64 // in the cluster, when it was last healthy
	disk  *fusedisk.Disk

	target   linear.Target
	writable atomic.Bool

	started bool // a process was started, and no fault has ended it
	mayExit bool // a fault explains it if the process exits

	// What heal has to do.
	paused, diskFailed, damaged, removing bool
}

func (m *member) String() string { return fmt.Sprint("member", m.index+1) }

// insert gives the stopped member a disk with the contents of an image.
func (m *member) insert(image *fusedisk.Image) {
	m.disk, m.diskFailed = fusedisk.New(image), false
	m.Data = filepath.Join(m.h.mount.Put(m.disk), "data")
	m.delaySyncs(m.h.syncTime)
}

func (m *member) delaySyncs(delay time.Duration) {
	m.disk.Locked(func() { m.disk.Slow = func(string) time.Duration { return delay } })
}

// mendDisk makes the disk healthy under the running process.
func (m *member) mendDisk() {
	m.delaySyncs(m.h.syncTime)
	m.disk.Locked(func() { m.disk.Fail, m.disk.Full = nil, false })
	m.disk.Resume()
}

// admit lets the clients write through the member, or leaves only the reads of the ledger.
func (m *member) admit(writes bool) {
	if m.writable.Store(writes); writes {
		m.target.Set(m.Addr)
	} else {
		m.target.Set("")
	}
}

// checkAlive fails the history if the process has exited without a reason.
func (m *member) checkAlive() {
	if m.started && !m.mayExit && !m.Running() {
		m.h.must(fmt.Errorf("%s has exited by itself (%v):\n%s", m, m.State(), m.LogTail(5)))
	}
}

func (m *member) start() {
	if m.checkAlive(); !m.Running() {
		m.h.note("start %s", m)
		m.h.must(m.Spawn())
		m.started, m.mayExit = true, m.diskFailed || m.damaged || m.removing
	}
}

func (m *member) kill() {
	m.checkAlive()
	m.h.note("kill %s", m)
	if m.Running() { // a call that hangs would keep the process from ending
		_ = m.Signal(syscall.SIGKILL) //nolint:errcheck // it may have exited just now
	}
	m.disk.Resume()
	m.Kill()
	m.started, m.paused = false, false
	m.admit(m.writable.Load()) // clients drop their connections, so that their next calls are not lost
}

// pause suspends or resumes the process.
func (m *member) pause(on bool) {
	if on == m.paused || !m.Running() {
		return
	}
	m.h.note("pause %s: %t", m, on)
	sig := syscall.SIGCONT
	if m.paused = on; on {
		sig = syscall.SIGSTOP
	}
	_ = m.Signal(sig) //nolint:errcheck // checkAlive judges a process that has just exited
}

// setClock sets the offset of the member's wall clock.
func (m *member) setClock(offset time.Duration) {
	m.h.note("clock of %s: %v", m, offset)
	m.h.fifo.clockWasSet.Store(true)
	path := filepath.Join(m.Dir, harness.ClockFile)
	m.h.must(os.WriteFile(path+".new", []byte(offset.String()), 0o600))
	m.h.must(os.Rename(path+".new", path))
}

// cutPower stops the disks of some members at the same moment, and leaves them switched off.
func (h *history) cutPower(members ...*member) {
	h.expectDiskErrors() // a disk that is cut fails every call until its member has been killed
	for _, m := range members {
		m.checkAlive()
		m.mayExit = true
		m.disk.Cut()
	}
	for _, m := range members {
		m.kill()
		variant := &fusedisk.Variants[h.rng.IntN(len(fusedisk.Variants))]
		h.note("power cut on %s: %s", m, variant.Name)
		m.insert(m.disk.AfterCut(variant, h.rng.Uint64()))
	}
}

// rejoin prepares the stopped member's directory for a new id, by "join" or "replace".
func (m *member) rejoin(command string) {
	m.h.note("%s on %s", command, m)
	peer := m.h.pick(m.h.except(m))
	m.h.must(m.Run("cluster", command, "-advertise", m.h.Peers[m.index], "-peer", m.h.Peers[peer.index]))
	m.damaged, m.removing = false, false
}

type raftStatus struct {
	Self, Term           uint64
	LastLogIndex, Commit uint64
	Role                 string
	LeaderID             *uint64
}

func (m *member) status(limit time.Duration) (s raftStatus, err error) {
	ctx, cancel := context.WithTimeout(m.h.ctx, limit)
	defer cancel()
	return s, call(ctx, "GET", m.URL+"/api/v1/raft/status", nil, &s)
}

// leader returns the member that leads in the highest term, or a random one if none does.
func (h *history) leader() *member {
	leader, term := h.pick(h.members), uint64(0)
	for _, m := range h.members {
		if m.paused {
			continue
		}
		if s, err := m.status(time.Second); err == nil && s.Role == "leader" && s.Term > term {
			leader, term = m, s.Term
		}
	}
	return leader
}

func (h *history) pick(members []*member) *member { return members[h.rng.IntN(len(members))] }

// except returns the other members in random order.
func (h *history) except(m *member) []*member {
	others := slices.DeleteFunc(slices.Clone(h.members), func(other *member) bool { return other == m })
	h.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return others
}

// lineUp returns all members in random order, but at least every second time with the leader first.
func (h *history) lineUp() []*member {
	first := h.leader()
	if other := h.pick(h.members); h.rng.IntN(2) == 0 {
		first = other
	}
	return append([]*member{first}, h.except(first)...)
}

func (h *history) majority() int { return len(h.members)/2 + 1 }

// change asks a member for a change of the cluster, and reports whether it is known to be complete.
func (h *history) change(via *member, method, path string, body any) bool {
	ctx, cancel := context.WithTimeout(h.ctx, 1500*time.Millisecond)
	defer cancel()
	err := call(ctx, method, via.URL+"/api/v1/system/raft/membership/"+path, body, new(any))
	h.note("%s %s %v via %s: %v", method, path, body, via, err)
	return err == nil
}

func (h *history) transfer(to *member) {
	if h.change(h.leader(), "POST", "transfer", map[string]any{"id": to.id}) {
		h.counts["completed transfers"]++
	}
}

func (h *history) remove(m, via *member) bool {
	m.checkAlive()
	m.removing, m.mayExit = true, true
	return h.change(via, "DELETE", fmt.Sprint("members/", m.id), nil)
}

// heal undoes all faults except the clock offsets, and waits until all members serve as voters.
func (h *history) heal() {
	h.note("heal")
	h.reconnect()
	for _, m := range h.members {
		m.pause(false)
		if m.diskFailed { // as after a real failure, the machine is restarted
			h.cutPower(m)
		}
		m.mendDisk()
		if m.damaged {
			if m.started && !m.Running() {
				h.counts["damaged members that refused to run"]++
			}
			m.kill()
			m.rejoin("replace")
		}
		m.start()
		if !m.writable.Load() {
			m.admit(true)
		}
	}
	for _, m := range h.members {
		if m.removing {
			h.await("the removal of "+m.String(), func() bool { return h.remove(m, h.pick(h.except(m))) })
			m.kill()
			m.insert(fusedisk.EmptyDir())
			m.rejoin("join")
			m.start()
		}
	}
	h.awaitHealthy()
}

func (h *history) awaitHealthy() {
	h.must(h.AwaitHealthy())
	for _, m := range h.members {
		s, err := m.status(requestLimit)
		h.must(err)
		m.id = s.Self
	}
	h.note("healthy")
}
