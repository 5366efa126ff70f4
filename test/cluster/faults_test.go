//go:build linux

package cluster

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"queend/test/fusedisk"
)

// fault is something that happens to a healthy cluster, and lasts until heal.
type fault struct {
	name   string
	inject func(*history)
}

// mixable are the faults that can be combined freely, because every member keeps its data.
var mixable = []fault{
	{"isolate-one", func(h *history) { h.isolate(h.lineUp()[0]) }},
	{"halves", func(h *history) { h.isolate(h.lineUp()[:len(h.members)/2]...) }},
	{"bridge", bridge},
	{"ring", ring},
	{"deaf-leader", func(h *history) {
		leader := h.leader()
		h.partition(func(m, _ *member) bool { return m == leader })
	}},
	{"kill-one", func(h *history) { h.lineUp()[0].kill() }},
	{"kill-most", func(h *history) {
		for _, m := range h.lineUp()[:h.majority()+h.rng.IntN(2)] {
			m.kill()
		}
	}},
	{"pause-one", func(h *history) { h.lineUp()[0].pause(true) }},
	{"power-cut-one", func(h *history) { h.cutPower(h.lineUp()[0]) }},
	{"power-cut-most", func(h *history) { h.reboot(h.lineUp()[:h.majority()]...) }},
	{"power-cut-all", func(h *history) { h.reboot(h.members...) }},
	{"slow-syncs", func(h *history) {
		for _, m := range h.lineUp()[:1+h.rng.IntN(len(h.members))] {
			m.delaySyncs(h.between(20*time.Millisecond, 400*time.Millisecond))
		}
	}},
	{"failing-disk", failingDisk},
	{"clock-jump", func(h *history) {
		for _, m := range h.lineUp()[:1+h.rng.IntN(len(h.members))] {
			m.setClock(h.clockOffset())
		}
	}},
	{"transfer", func(h *history) { h.transfer(h.pick(h.except(h.leader()))) }},
}

// memberChanges take a member's data away or add a member. Two at once could lose a majority.
var memberChanges = []fault{
	{"damaged-file", func(h *history) { h.lineUp()[0].damage(fileKinds[h.rng.IntN(len(fileKinds))]) }},
	{"join", func(h *history) {
		if len(h.members) == len(h.machines) { // the spare machine is in use
			h.counts["join"]--
			return
		}
		h.addMember().start()
	}},
	{"remove", func(h *history) { h.remove(h.lineUp()[0], h.pick(h.members)) }},
	{"replace", func(h *history) { h.wipe(h.lineUp()[0]).start() }},
}

// partition makes members deaf to others, instead of any earlier partition.
func (h *history) partition(deaf func(m, to *member) bool) {
	h.must(h.network.filter(func(i, j int) bool { return deaf(h.machines[i], h.machines[j]) }))
	h.note("members drop the packets of %q", h.network.drops)
}

func (h *history) reconnect() { h.partition(func(_, _ *member) bool { return false }) }

// isolate separates some members from all others.
func (h *history) isolate(side ...*member) {
	h.partition(func(a, b *member) bool { return slices.Contains(side, a) != slices.Contains(side, b) })
}

// bridge separates two halves, which both reach one member in the middle.
func bridge(h *history) {
	line, middle := h.lineUp(), len(h.members)/2
	h.partition(func(a, b *member) bool { return (slices.Index(line, a)-middle)*(slices.Index(line, b)-middle) < 0 })
}

// ring lets each member reach only its two neighbours, so that each of five sees another majority.
// In a ring of three, packets travel in one direction only.
func ring(h *history) {
	line := h.lineUp()
	n := len(line)
	h.partition(func(a, b *member) bool {
		distance := (slices.Index(line, a) - slices.Index(line, b) + n) % n
		return distance != 1 && (distance != n-1 || n == 3)
	})
}

// reboot cuts the power of some members, and starts them again at once.
func (h *history) reboot(members ...*member) {
	h.cutPower(members...)
	for _, m := range members {
		m.start()
	}
}

// failingDisk makes one or all further changes and syncs of one disk fail.
func failingDisk(h *history) {
	m := h.lineUp()[0]
	m.checkAlive()
	m.diskFailed, m.mayExit = true, true
	h.expectDiskErrors()
	errno, first, once := []syscall.Errno{syscall.EIO, syscall.ENOSPC}[h.rng.IntN(2)], h.rng.IntN(40), h.rng.IntN(2) == 0
	h.note("the disk of %s fails after %d steps: %v, once: %t", m, first, errno, once)
	m.disk.Locked(func() {
		m.disk.Fail = func(fusedisk.Kind, string) syscall.Errno {
			if first--; first == -1 || first < 0 && !once {
				return errno
			}
			return 0
		}
	})
}

// fileKinds are parts of the paths of a member's files.
var fileKinds = []string{"/VOTE", "/MEMBER", "/raft/", "/journal/", "/checkpoints/", "/segments/"}

// damage restarts the member with one file that is changed, cut short or missing.
func (m *member) damage(kind string) {
	h := m.h
	m.kill()
	image := m.disk.Now()
	files := image.Files()
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(path string) bool {
		return len(usedPart(files[path])) == 0 || strings.Contains(path, "/replaced-") || strings.Contains(path, "/spare/")
	})
	if ofKind := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !strings.Contains(path, kind) }); len(ofKind) > 0 {
		paths = ofKind
	}
	path := paths[h.rng.IntN(len(paths))]
	data, at := files[path], h.rng.IntN(len(usedPart(files[path])))
	switch h.rng.IntN(4) {
	case 0:
		h.note("remove %s of %s", path, m)
		data = nil
	case 1:
		h.note("cut %s of %s at byte %d", path, m, at)
		data = data[:at]
	default:
		h.note("flip a bit in byte %d of %s of %s", at, path, m)
		data[at] ^= 1 << h.rng.IntN(8)
	}
	image.SetFile(path, data)
	m.insert(image)
	m.damaged = true
	h.expectDiskErrors()
	m.start()
}

// usedPart returns a file without the zeros that were preallocated at its end.
func usedPart(data []byte) string { return strings.TrimRight(string(data), "\x00") }

// wipe gives a member an empty disk, on which it is ready to replace its former self.
func (h *history) wipe(m *member) *member {
	m.kill()
	m.insert(fusedisk.EmptyDir())
	m.rejoin("replace")
	return m
}

// clockOffset returns an offset that is either near the margin for leases or far beyond it.
func (h *history) clockOffset() time.Duration {
	limit := []time.Duration{2 * time.Second, 300 * time.Second}[h.rng.IntN(2)]
	return h.between(-limit, limit)
}
