//go:build linux

package fusedisk

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// State replays the steps of a disk. After each step it knows which data is durable and
// which changes are still pending.
type State struct {
	Ops   []Step
	At    int // steps that have been done
	nodes map[NodeID]*durableNode
}

// durableNode is the synced content of a file or directory, and its pending changes.
type durableNode struct {
	entries map[string]NodeID // nil: a file
	data    []byte
	pending []int // steps that no sync covers, in order
	doomed  int   // steps before this one were covered by a sync that failed
}

// NewState returns the state before a disk's first step.
func NewState(base *Image, ops []Step) *State {
	w := &State{Ops: ops, nodes: map[NodeID]*durableNode{}}
	w.load(base)
	return w
}

func (w *State) load(s *Image) {
	n := &durableNode{data: slices.Clone(s.data)}
	w.nodes[s.id] = n
	if s.dir == nil {
		return
	}
	n.entries = map[string]NodeID{}
	for name, child := range s.dir {
		n.entries[name] = child.id
		w.load(child)
	}
}

// Step applies the next step.
func (w *State) Step() {
	i, o := w.At, &w.Ops[w.At]
	w.At++
	switch o.Kind {
	case OpWrite, OpTruncate:
		w.nodes[o.Node].pending = append(w.nodes[o.Node].pending, i)
	case OpLink:
		n := &durableNode{}
		if o.IsDir {
			n.entries = map[string]NodeID{}
		}
		w.nodes[o.Node] = n
		w.nodes[o.dir].pending = append(w.nodes[o.dir].pending, i)
	case OpUnlink:
		w.nodes[o.dir].pending = append(w.nodes[o.dir].pending, i)
	case OpRename:
		w.nodes[o.dir].pending = append(w.nodes[o.dir].pending, i)
		if o.dir2 != o.dir {
			w.nodes[o.dir2].pending = append(w.nodes[o.dir2].pending, i)
		}
	case OpSync:
		w.settle(o.Node, o.Begin)
	case OpSyncFailed:
		w.nodes[o.Node].doomed = max(w.nodes[o.Node].doomed, o.Begin)
	}
}

// settle makes the steps of a node before begin durable. It drops those whose own sync failed,
// because the kernel then marked their pages as clean.
func (w *State) settle(id NodeID, begin int) {
	n := w.nodes[id]
	for len(n.pending) > 0 && n.pending[0] < begin {
		i := n.pending[0]
		n.pending = n.pending[1:]
		o := &w.Ops[i]
		if i < n.doomed {
			continue
		}
		if n.entries == nil {
			n.data = o.change(n.data, o.Data)
			continue
		}
		o.relink(id, n.entries)
		if o.Kind == OpRename && o.dir != o.dir2 {
			// A rename is atomic across both directories. It also makes durable the steps that
			// gave the file its old name.
			other := o.dir + o.dir2 - id
			w.settleNode(other, o.Node, i)
		}
	}
}

// settleNode makes a directory's steps that concern one node durable, through step i.
func (w *State) settleNode(dir, node NodeID, i int) {
	d := w.nodes[dir]
	rest := d.pending[:0:0]
	for _, j := range d.pending {
		if o := &w.Ops[j]; o.Node == node && j <= i {
			o.relink(dir, d.entries)
		} else {
			rest = append(rest, j)
		}
	}
	d.pending = rest
}

// change applies a write or a truncate to a file's contents.
func (o *Step) change(file, data []byte) []byte {
	if o.Kind == OpTruncate {
		return resize(file, o.size)
	}
	return overwrite(file, data, o.off)
}

// relink applies a step to a directory's entries.
func (o *Step) relink(dir NodeID, entries map[string]NodeID) {
	if o.Kind == OpLink {
		entries[o.name] = o.Node
		return
	}
	if o.dir == dir && entries[o.name] == o.Node {
		delete(entries, o.name)
	}
	if o.Kind == OpRename && o.dir2 == dir {
		entries[o.to] = o.Node
	}
}

// fate is the effect of a power cut on an unsynced step.
type fate uint8

const (
	lost fate = iota
	kept
	prefix  // only the first bytes of a write survive
	zeroed  // a write leaves zeros
	garbled // a write leaves arbitrary bytes
)

// Variant is a rule for which unsynced changes survive a power cut.
type Variant struct {
	Name    string
	shuffle bool // writes arrive in any order
	// fate returns the fate of one step. last is set for the newest write.
	fate func(r *rand.Rand, o *Step, last bool) fate
}

// isWrite reports whether a step changes a file rather than a directory.
func (o *Step) isWrite() bool { return o.Kind == OpWrite || o.Kind == OpTruncate }

// torn keeps all steps except the last write, which gets the fate f.
func torn(f fate) func(*rand.Rand, *Step, bool) fate {
	return func(_ *rand.Rand, o *Step, last bool) fate {
		if last && o.Kind == OpWrite {
			return f
		}
		return kept
	}
}

// subset keeps steps at random, and tears some writes.
func subset(r *rand.Rand, o *Step, _ bool) fate {
	if o.Kind == OpWrite && r.IntN(3) == 0 {
		return prefix + fate(r.IntN(3))
	}
	return fate(r.IntN(2))
}

// Positions in Variants.
const (
	AllLost = 0
	AllKept = 1
)

// Variants lists the ways in which a power cut may treat the unsynced changes.
var Variants = []Variant{
	{Name: "everything unsynced lost", fate: func(*rand.Rand, *Step, bool) fate { return lost }},
	{Name: "everything kept", fate: func(*rand.Rand, *Step, bool) fate { return kept }},
	{Name: "last write torn", fate: torn(prefix)},
	{Name: "last write zeroed", fate: torn(zeroed)},
	{Name: "last write garbled", fate: torn(garbled)},
	{Name: "names kept, data lost", fate: func(_ *rand.Rand, o *Step, _ bool) fate {
		if o.isWrite() {
			return lost
		}
		return kept
	}},
	{Name: "names kept, data zeroed", fate: func(_ *rand.Rand, o *Step, _ bool) fate {
		if o.Kind == OpWrite {
			return zeroed
		}
		return kept
	}},
	{Name: "data kept, names lost", fate: func(_ *rand.Rand, o *Step, _ bool) fate {
		if o.isWrite() {
			return kept
		}
		return lost
	}},
	{Name: "subset 1", shuffle: true, fate: subset},
	{Name: "subset 2", shuffle: true, fate: subset},
	{Name: "subset 3", shuffle: true, fate: subset},
	{Name: "subset of names", fate: func(r *rand.Rand, o *Step, _ bool) fate {
		if o.isWrite() {
			return kept
		}
		return fate(r.IntN(2))
	}},
}

// Image returns the contents of the disk after a power cut now. It is deterministic for a given
// step, variant and seed.
func (w *State) Image(v *Variant, seed uint64) *Image {
	im := imager{w: w, v: v, r: rand.New(rand.NewPCG(seed, uint64(w.At))), fates: map[int]fate{}, last: -1}
	for _, n := range w.nodes {
		for _, i := range n.pending {
			if w.Ops[i].Kind == OpWrite {
				im.last = max(im.last, i)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(w.nodes)) { // in a fixed order
		for _, i := range w.nodes[id].pending {
			if _, ok := im.fates[i]; !ok {
				im.fates[i] = v.fate(im.r, &w.Ops[i], i == im.last)
			}
		}
	}
	return im.node(rootNode)
}

type imager struct {
	w     *State
	v     *Variant
	r     *rand.Rand
	fates map[int]fate
	last  int
}

func (im *imager) node(id NodeID) *Image {
	n := im.w.nodes[id]
	if n.entries == nil {
		return &Image{id: id, data: im.file(n)}
	}
	entries := maps.Clone(n.entries)
	for _, i := range n.pending {
		if im.fates[i] != lost {
			im.w.Ops[i].relink(id, entries)
		}
	}
	s := &Image{id: id, dir: map[string]*Image{}}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		s.dir[name] = im.node(entries[name])
	}
	return s
}

// file returns a file's contents. Truncates are never reordered.
func (im *imager) file(n *durableNode) []byte {
	steps := slices.DeleteFunc(slices.Clone(n.pending), func(i int) bool { return im.fates[i] == lost })
	onlyWrites := !slices.ContainsFunc(steps, func(i int) bool { return im.w.Ops[i].Kind != OpWrite })
	if im.v.shuffle && onlyWrites {
		im.r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	}
	data := slices.Clone(n.data)
	for _, i := range steps {
		o := &im.w.Ops[i]
		arrives := im.torn(o, im.fates[i])
		if f := im.fates[i]; f == zeroed || f == garbled {
			copy(arrives, o.repeats(n.data))
		}
		data = o.change(data, arrives)
	}
	return data
}

// blockBytes is the smallest unit that a disk writes.
const blockBytes = 4 << 10

// repeats returns the prefix of a block-aligned write that only rewrites bytes already synced
// in that block. The page cache adds the same prefix to every other write, invisibly to this
// file system. In both cases the model assumes that the disk preserves these bytes.
func (o *Step) repeats(synced []byte) []byte {
	if o.off%blockBytes != 0 {
		return nil
	}
	old := synced[min(int(o.off), len(synced)):]
	n := 0
	for n < min(len(old), len(o.Data), blockBytes-1) && old[n] == o.Data[n] {
		n++
	}
	return o.Data[:n]
}

// torn returns the part of a write that reaches the disk.
func (im *imager) torn(o *Step, f fate) []byte {
	switch data := o.Data; f {
	case prefix:
		return data[:im.r.IntN(len(data)+1)]
	case zeroed:
		return make([]byte, len(data))
	case garbled:
		out := make([]byte, len(data))
		for i := range out {
			out[i] = byte(im.r.Uint32())
		}
		return out
	default:
		return data
	}
}

// Sum returns a hash of the image.
func (s *Image) Sum() uint64 {
	h := xxhash.New()
	s.addTo(h)
	return h.Sum64()
}

func (s *Image) addTo(h *xxhash.Digest) {
	var size [8]byte
	binary.LittleEndian.PutUint64(size[:], uint64(len(s.data)))
	if s.dir == nil {
		_, _ = h.Write(slices.Concat([]byte{'f'}, size[:], s.data)) //nolint:errcheck // a hash does not fail
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.dir)) {
		_, _ = h.WriteString(fmt.Sprintf("d%q", name)) //nolint:errcheck // as above
		s.dir[name].addTo(h)
	}
	_, _ = h.WriteString("end") //nolint:errcheck // as above
}

// WriteTo puts an image on a real file system.
func (s *Image) WriteTo(path string) error {
	if s.dir == nil {
		return os.WriteFile(path, s.data, 0o600)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	for name, child := range s.dir {
		if err := child.WriteTo(filepath.Join(path, name)); err != nil {
			return err
		}
	}
	return nil
}

// AfterCut cuts the power, and returns what the disk holds when it comes back.
func (d *Disk) AfterCut(v *Variant, seed uint64) *Image {
	d.Cut()
	w := NewState(d.Base, d.Trace())
	for w.At < len(w.Ops) {
		w.Step()
	}
	return w.Image(v, seed)
}

// Files returns the contents of the image's files by their paths, which begin with a slash.
func (s *Image) Files() map[string][]byte {
	if s.dir == nil {
		return map[string][]byte{"": s.data}
	}
	files := map[string][]byte{}
	for name, child := range s.dir {
		for path, data := range child.Files() {
			files["/"+name+path] = data
		}
	}
	return files
}

// SetFile creates a file or replaces its contents. With nil it removes the file.
func (s *Image) SetFile(path string, data []byte) {
	name, rest, nested := strings.Cut(path[1:], "/")
	switch {
	case nested:
		s.dir[name] = cmp.Or(s.dir[name], EmptyDir())
		s.dir[name].SetFile("/"+rest, data)
	case data == nil:
		delete(s.dir, name)
	default:
		s.dir[name] = cmp.Or(s.dir[name], &Image{})
		s.dir[name].data = data
	}
}
