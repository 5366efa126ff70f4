//go:build linux

package fusedisk

import (
	"maps"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"
)

// NodeID numbers the files and directories of a disk; the root is rootNode.
type NodeID int

const rootNode NodeID = 1

// Image is a snapshot of a file or a directory tree.
type Image struct {
	id   NodeID
	dir  map[string]*Image // nil: a file
	data []byte
}

// EmptyDir returns the image of an empty disk.
func EmptyDir() *Image { return &Image{dir: map[string]*Image{}} }

// Kind is the type of a step.
type Kind uint8

const (
	OpWrite Kind = iota + 1
	OpTruncate
	OpLink
	OpUnlink
	OpRename
	OpSync
	OpSyncFailed // the data it should have covered never becomes durable, even after later syncs

	// Calls that change nothing. They can fail, but are not recorded as steps.
	OpOpen
	OpRead
	OpStat
	OpList
	OpLock
	OpStatfs
	OpClose        // of a descriptor that was not written to
	OpCloseWritten // may be the first to report a failed write
)

// Step is a change, or the end of a sync.
type Step struct {
	Kind      Kind
	Node      NodeID // written, linked, unlinked, renamed, synced
	dir, dir2 NodeID // the parent; for a rename, the old and the new parent
	name, to  string // in dir, and in dir2
	IsDir     bool   // of OpLink and of syncs
	off, size int64  // of a write; of a truncate
	Data      []byte // written
	Begin     int    // a sync covers the steps before this one
	Path      string // for messages
}

// Disk is an in-memory file system that records every step.
type Disk struct {
	Slow func(path string) time.Duration // how long a sync takes; nil: no time
	// Fail is called before every step, under the disk's lock, and may make it fail. It may be nil.
	Fail func(kind Kind, path string) syscall.Errno
	Full bool // the disk reports that it is nearly full; only Fail refuses a write

	mu       sync.Mutex
	Base     *Image // the initial contents, with the same node ids
	nodes    map[NodeID]*fileNode
	Ops      []Step
	dead     bool
	lastStep func(*Step) bool // see CutAfter
	off      chan struct{}    // closed by Cut
	hang     *hang            // nil unless calls hang
}

// hang holds up calls until it ends.
type hang struct {
	syncsOnly bool
	ended     chan struct{}
}

// fileNode is a file or a directory as the broker sees it.
type fileNode struct {
	id   NodeID
	path string
	dir  map[string]NodeID // nil: a file
	data []byte
}

// New returns a disk with the contents of image, all of it synced.
func New(image *Image) *Disk {
	d := &Disk{nodes: map[NodeID]*fileNode{}, off: make(chan struct{})}
	d.Base = d.load(image, "")
	return d
}

// load creates the nodes of image and returns a copy that has their ids.
func (d *Disk) load(image *Image, path string) *Image {
	n := d.add(path, image.dir != nil)
	own := &Image{id: n.id, data: image.data}
	n.data = slices.Clone(image.data)
	if image.dir == nil {
		return own
	}
	own.dir = map[string]*Image{}
	for _, name := range slices.Sorted(maps.Keys(image.dir)) {
		child := d.load(image.dir[name], path+"/"+name)
		own.dir[name], n.dir[name] = child, child.id
	}
	return own
}

func (d *Disk) add(path string, isDir bool) *fileNode {
	n := &fileNode{id: NodeID(len(d.nodes)) + rootNode, path: path}
	if isDir {
		n.dir = map[string]NodeID{}
	}
	d.nodes[n.id] = n
	return n
}

// Locked runs fn between two steps. While the disk is in use, Slow, Fail, Full and Ops need it.
func (d *Disk) Locked(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

// Steps returns the number of steps so far.
func (d *Disk) Steps() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.Ops)
}

// Cut simulates the power cut: all further operations fail.
func (d *Disk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cut()
}

// CutAfter cuts the power right after the first further step for which last returns true. The channel
// is closed when the power is off.
func (d *Disk) CutAfter(last func(*Step) bool) <-chan struct{} {
	d.Locked(func() { d.lastStep = last })
	return d.off
}

func (d *Disk) cut() {
	if !d.dead {
		d.dead = true
		close(d.off)
	}
}

// Hang makes the syncs, or all calls, wait for Resume or Cut. A process cannot exit while it has such a
// call under way, even if it is killed.
func (d *Disk) Hang(syncsOnly bool) {
	d.Resume()
	d.Locked(func() { d.hang = &hang{syncsOnly, make(chan struct{})} })
}

// Resume completes the calls that hang.
func (d *Disk) Resume() {
	d.Locked(func() {
		if d.hang != nil {
			close(d.hang.ended)
			d.hang = nil
		}
	})
}

// stall waits while a call hangs.
func (d *Disk) stall(isSync bool) {
	var h *hang
	d.Locked(func() { h = d.hang })
	if h == nil || h.syncsOnly && !isSync {
		return
	}
	select {
	case <-h.ended:
	case <-d.off:
	}
}

// Trace returns the steps so far. The caller must not modify them.
func (d *Disk) Trace() []Step {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Ops[:len(d.Ops):len(d.Ops)]
}

// with runs fn on a node under the lock.
func (d *Disk) with(id NodeID, fn func(*fileNode) syscall.Errno) syscall.Errno {
	d.stall(false)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dead {
		return syscall.EIO
	}
	steps := len(d.Ops)
	errno := fn(d.nodes[id])
	if d.lastStep != nil && len(d.Ops) > steps && d.lastStep(&d.Ops[steps]) {
		d.cut()
	}
	return errno
}

// refuses returns the error with which a step must fail, or 0. The caller holds d.mu.
func (d *Disk) refuses(kind Kind, path string) syscall.Errno {
	if d.Fail == nil {
		return 0
	}
	return d.Fail(kind, path)
}

// ask injects a fault into a call that changes nothing. name is an entry of the directory id,
// or "" for the node itself.
func (d *Disk) ask(kind Kind, id NodeID, name string) syscall.Errno {
	return d.with(id, func(n *fileNode) syscall.Errno { return d.refuses(kind, path.Join("/", n.path, name)) })
}

// create makes a file or a directory.
func (d *Disk) create(dir NodeID, name string, isDir bool) (id NodeID, errno syscall.Errno) {
	errno = d.with(dir, func(n *fileNode) syscall.Errno {
		if _, ok := n.dir[name]; ok {
			return syscall.EEXIST
		}
		if errno := d.refuses(OpLink, n.path+"/"+name); errno != 0 {
			return errno
		}
		child := d.add(n.path+"/"+name, isDir)
		id, n.dir[name] = child.id, child.id
		d.Ops = append(d.Ops, Step{Kind: OpLink, Node: id, dir: dir, name: name, IsDir: isDir, Path: child.path})
		return 0
	})
	return id, errno
}

// unlink removes a name, of an empty directory too.
func (d *Disk) unlink(dir NodeID, name string, isDir bool) syscall.Errno {
	return d.with(dir, func(n *fileNode) syscall.Errno {
		id, ok := n.dir[name]
		if !ok {
			return syscall.ENOENT
		}
		child := d.nodes[id]
		switch {
		case isDir && child.dir == nil:
			return syscall.ENOTDIR
		case !isDir && child.dir != nil:
			return syscall.EISDIR
		case len(child.dir) > 0:
			return syscall.ENOTEMPTY
		}
		if errno := d.refuses(OpUnlink, child.path); errno != 0 {
			return errno
		}
		delete(n.dir, name)
		d.Ops = append(d.Ops, Step{Kind: OpUnlink, Node: id, dir: dir, name: name, Path: child.path})
		return 0
	})
}

// rename moves a name, replacing any existing target.
func (d *Disk) rename(dir NodeID, name string, dir2 NodeID, to string) syscall.Errno {
	return d.with(dir, func(n *fileNode) syscall.Errno {
		id, ok := n.dir[name]
		if !ok {
			return syscall.ENOENT
		}
		target := d.nodes[dir2]
		if old, ok := target.dir[to]; ok && len(d.nodes[old].dir) > 0 {
			return syscall.ENOTEMPTY
		}
		if errno := d.refuses(OpRename, target.path+"/"+to); errno != 0 {
			return errno
		}
		delete(n.dir, name)
		target.dir[to] = id
		d.nodes[id].path = target.path + "/" + to
		d.Ops = append(d.Ops, Step{Kind: OpRename, Node: id, dir: dir, name: name, dir2: dir2, to: to, Path: d.nodes[id].path})
		return 0
	})
}

// write overwrites part of a file. A failed write stores half of its data.
func (d *Disk) write(id NodeID, data []byte, off int64) syscall.Errno {
	return d.with(id, func(n *fileNode) syscall.Errno {
		errno := d.refuses(OpWrite, n.path)
		if errno != 0 {
			data = data[:len(data)/2]
		}
		data = slices.Clone(data)
		n.data = overwrite(n.data, data, off)
		d.Ops = append(d.Ops, Step{Kind: OpWrite, Node: id, off: off, Data: data, Path: n.path})
		return errno
	})
}

func (d *Disk) truncate(id NodeID, size int64) syscall.Errno {
	return d.with(id, func(n *fileNode) syscall.Errno {
		if errno := d.refuses(OpTruncate, n.path); errno != 0 {
			return errno
		}
		n.data = resize(n.data, size)
		d.Ops = append(d.Ops, Step{Kind: OpTruncate, Node: id, size: size, Path: n.path})
		return 0
	})
}

func (d *Disk) read(id NodeID, into []byte, off int64) (got int, errno syscall.Errno) {
	errno = d.with(id, func(n *fileNode) syscall.Errno {
		if off < int64(len(n.data)) {
			got = copy(into, n.data[off:])
		}
		return 0
	})
	return got, errno
}

// sync makes the earlier changes of a file or directory durable.
func (d *Disk) sync(id NodeID) syscall.Errno {
	var begin int
	var wait time.Duration
	if errno := d.with(id, func(n *fileNode) syscall.Errno {
		begin = len(d.Ops)
		if d.Slow != nil {
			wait = d.Slow(n.path)
		}
		return 0
	}); errno != 0 {
		return errno
	}
	d.stall(true)
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-d.off:
		}
	}
	return d.with(id, func(n *fileNode) syscall.Errno {
		kind, errno := OpSync, d.refuses(OpSync, n.path)
		if errno != 0 {
			kind = OpSyncFailed
		}
		d.Ops = append(d.Ops, Step{Kind: kind, Node: id, Begin: begin, IsDir: n.dir != nil, Path: n.path})
		return errno
	})
}

// Now returns the contents that the broker sees. They are also what remains if it is killed
// without a power cut.
func (d *Disk) Now() *Image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.look(rootNode)
}

func (d *Disk) look(id NodeID) *Image {
	n := d.nodes[id]
	s := &Image{id: id, data: slices.Clone(n.data)}
	if n.dir == nil {
		return s
	}
	s.dir = map[string]*Image{}
	for name, child := range n.dir {
		s.dir[name] = d.look(child)
	}
	return s
}

// overwrite writes data into a file's contents and fills any gap with zeros.
func overwrite(file, data []byte, off int64) []byte {
	if end := off + int64(len(data)); end > int64(len(file)) {
		file = resize(file, end)
	}
	copy(file[off:], data)
	return file
}

func resize(file []byte, size int64) []byte {
	if size <= int64(len(file)) {
		return file[:size:size]
	}
	return append(file, make([]byte, size-int64(len(file)))...)
}
