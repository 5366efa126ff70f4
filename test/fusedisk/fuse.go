//go:build linux

package fusedisk

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Mount is a mounted file system. Each directory at its top is a disk.
type Mount struct {
	fs.Inode
	path string
	mode Mode

	mu    sync.Mutex
	disks map[string]*Disk
}

var _ = (fs.NodeLookuper)((*Mount)(nil))

// Mode says which calls the kernel passes on to a disk, and when.
type Mode uint8

const (
	// ChangesOnly passes on every change at once. The kernel caches the rest.
	ChangesOnly Mode = iota
	// EveryCall also passes on each open, read, stat, listing, lock and close.
	EveryCall
	// WriteBack keeps writes in the page cache, as a file system on a block device
	// does. The kernel itself then reports a failed write once, to the first fsync,
	// sync_file_range or close that waits for it, and the disk never gets the data.
	WriteBack
)

// NewMount mounts a file system until the test ends, and skips the test
// where that is not possible.
func NewMount(t *testing.T, mode Mode) *Mount {
	t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil {
		noDisks(t, err)
	}
	path, err := os.MkdirTemp("", "queend-crash-")
	if err != nil {
		t.Fatal(err)
	}
	m := &Mount{path: path, mode: mode, disks: map[string]*Disk{}}
	timeout := time.Second
	options := &fs.Options{
		EntryTimeout: &timeout, AttrTimeout: &timeout,
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, FsName: "queend-crash", Name: "crash", DisableXAttrs: true, MaxWrite: 128 << 10,
		},
	}
	switch mode {
	case EveryCall:
		// Cache names for the whole test, because the kernel hides a failed lookup that only
		// refreshes one.
		options.EntryTimeout, options.AttrTimeout, options.EnableLocks = new(time.Hour), new(time.Duration(0)), true
	case WriteBack:
		options.ExtraCapabilities = fuse.CAP_WRITEBACK_CACHE
	}
	server, err := m.serve(options)
	if err != nil {
		_ = os.Remove(path) //nolint:errcheck // an empty temporary directory
		noDisks(t, err)
	}
	t.Cleanup(func() {
		m.mu.Lock()
		for _, d := range m.disks {
			d.Cut()
		}
		m.mu.Unlock()
		if err := syscall.Unmount(path, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", path, err)
		}
		done := make(chan struct{})
		go func() { server.Wait(); close(done) }()
		select {
		case <-done:
		case <-time.After(10 * time.Second):
			t.Errorf("the file system at %s does not end", path)
		}
		_ = os.Remove(path) //nolint:errcheck // an empty temporary directory
	})
	if mode == WriteBack && server.KernelSettings().Flags64()&fuse.CAP_WRITEBACK_CACHE == 0 {
		t.Skip("this kernel has no write-back cache for FUSE")
	}
	return m
}

// serve mounts the file system. go-fuse lets child processes inherit its descriptor of /dev/fuse. If
// the test were killed, they would keep the mount alive and wait for its replies forever.
func (m *Mount) serve(options *fs.Options) (*fuse.Server, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	server, err := fs.Mount(m.path, m, options)
	if err != nil {
		return nil, err
	}
	descriptors, err := os.ReadDir("/proc/self/fd")
	for _, entry := range descriptors {
		target, gone := os.Readlink("/proc/self/fd/" + entry.Name())
		if fd, invalid := strconv.Atoi(entry.Name()); gone == nil && invalid == nil && target == "/dev/fuse" {
			syscall.CloseOnExec(fd)
		}
	}
	return server, err
}

// noDisks skips a test and prints a prominent warning.
func noDisks(t *testing.T, err error) {
	t.Helper()
	fmt.Fprintf(os.Stderr, "NO POWER WAS CUT: no file systems of our own here: %v\n"+
		"The order of the system calls is still checked: go test ./test/hostile, a part of make test-all\n", err)
	t.SkipNow()
}

// Put makes a disk visible and returns its path.
func (m *Mount) Put(d *Disk) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	name := strconv.Itoa(len(m.disks))
	m.disks[name] = d
	return filepath.Join(m.path, name)
}

// Lookup finds a disk.
func (m *Mount) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	m.mu.Lock()
	d := m.disks[name]
	m.mu.Unlock()
	if d == nil {
		return nil, syscall.ENOENT
	}
	number, _ := strconv.ParseUint(name, 10, 32) //nolint:errcheck // Put made the name
	n := &fuseNode{d: d, id: rootNode, inos: (number + 1) << 32, mode: m.mode}
	return n.enter(ctx, &m.Inode, rootNode, out)
}

// fuseNode shows one file or directory of a disk to the kernel.
type fuseNode struct {
	fs.Inode
	d    *Disk
	id   NodeID
	inos uint64 // added to the numbers of nodes
	mode Mode
}

// handle is an open file.
type handle struct{ written atomic.Bool }

// ask injects a fault into a call that changes nothing, if the mount passes such calls on.
func (n *fuseNode) ask(kind Kind, name string) syscall.Errno {
	if n.mode != EveryCall {
		return 0
	}
	return n.d.ask(kind, n.id, name)
}

var (
	_ = (fs.NodeLookuper)((*fuseNode)(nil))
	_ = (fs.NodeGetattrer)((*fuseNode)(nil))
	_ = (fs.NodeSetattrer)((*fuseNode)(nil))
	_ = (fs.NodeReaddirer)((*fuseNode)(nil))
	_ = (fs.NodeCreater)((*fuseNode)(nil))
	_ = (fs.NodeMkdirer)((*fuseNode)(nil))
	_ = (fs.NodeUnlinker)((*fuseNode)(nil))
	_ = (fs.NodeRmdirer)((*fuseNode)(nil))
	_ = (fs.NodeRenamer)((*fuseNode)(nil))
	_ = (fs.NodeOpener)((*fuseNode)(nil))
	_ = (fs.NodeReader)((*fuseNode)(nil))
	_ = (fs.NodeWriter)((*fuseNode)(nil))
	_ = (fs.NodeFsyncer)((*fuseNode)(nil))
	_ = (fs.NodeFlusher)((*fuseNode)(nil))
	_ = (fs.NodeStatfser)((*fuseNode)(nil))
	_ = (fs.NodeSetlker)((*fuseNode)(nil))
)

// enter creates the kernel's inode for node id under parent.
func (n *fuseNode) enter(ctx context.Context, parent *fs.Inode, id NodeID, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	child := &fuseNode{d: n.d, id: id, inos: n.inos, mode: n.mode}
	if errno := child.attr(&out.Attr); errno != 0 {
		return nil, errno
	}
	return parent.NewInode(ctx, child, fs.StableAttr{Mode: out.Attr.Mode & syscall.S_IFMT, Ino: out.Attr.Ino}), 0
}

func (n *fuseNode) attr(out *fuse.Attr) syscall.Errno {
	return n.d.with(n.id, func(f *fileNode) syscall.Errno {
		out.Ino, out.Size, out.Nlink, out.Mode = n.inos+uint64(f.id), uint64(len(f.data)), 1, syscall.S_IFREG|0o600
		if f.dir != nil {
			out.Mode = syscall.S_IFDIR | 0o700
		}
		return 0
	})
}

// Lookup finds a name.
func (n *fuseNode) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if errno := n.ask(OpStat, name); errno != 0 {
		return nil, errno
	}
	var id NodeID
	if errno := n.d.with(n.id, func(f *fileNode) syscall.Errno {
		var ok bool
		if id, ok = f.dir[name]; !ok {
			return syscall.ENOENT
		}
		return 0
	}); errno != 0 {
		return nil, errno
	}
	return n.enter(ctx, &n.Inode, id, out)
}

// Getattr reports type and size.
func (n *fuseNode) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	if errno := n.ask(OpStat, ""); errno != 0 {
		return errno
	}
	return n.attr(&out.Attr)
}

// Setattr truncates; other attributes do not matter.
func (n *fuseNode) Setattr(_ context.Context, _ fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if size, ok := in.GetSize(); ok {
		if errno := n.d.truncate(n.id, int64(size)); errno != 0 {
			return errno
		}
	}
	return n.attr(&out.Attr)
}

// Readdir lists a directory.
func (n *fuseNode) Readdir(context.Context) (fs.DirStream, syscall.Errno) {
	if errno := n.ask(OpList, ""); errno != 0 {
		return nil, errno
	}
	var list []fuse.DirEntry
	errno := n.d.with(n.id, func(f *fileNode) syscall.Errno {
		for name, id := range f.dir {
			mode := uint32(syscall.S_IFREG)
			if n.d.nodes[id].dir != nil {
				mode = syscall.S_IFDIR
			}
			list = append(list, fuse.DirEntry{Name: name, Mode: mode, Ino: n.inos + uint64(id)})
		}
		return 0
	})
	return fs.NewListDirStream(list), errno
}

// Create makes a file and opens it.
func (n *fuseNode) Create(ctx context.Context, name string, _, _ uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	id, errno := n.d.create(n.id, name, false)
	if errno != 0 {
		return nil, nil, 0, errno
	}
	inode, errno := n.enter(ctx, &n.Inode, id, out)
	return inode, &handle{}, 0, errno
}

// Mkdir makes a directory.
func (n *fuseNode) Mkdir(ctx context.Context, name string, _ uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	id, errno := n.d.create(n.id, name, true)
	if errno != 0 {
		return nil, errno
	}
	return n.enter(ctx, &n.Inode, id, out)
}

// Unlink removes a file's name.
func (n *fuseNode) Unlink(_ context.Context, name string) syscall.Errno {
	return n.d.unlink(n.id, name, false)
}

// Rmdir removes an empty directory.
func (n *fuseNode) Rmdir(_ context.Context, name string) syscall.Errno {
	return n.d.unlink(n.id, name, true)
}

// Rename moves a name.
func (n *fuseNode) Rename(_ context.Context, name string, parent fs.InodeEmbedder, to string, flags uint32) syscall.Errno {
	target, ok := parent.(*fuseNode)
	if !ok || target.d != n.d {
		return syscall.EXDEV
	}
	if flags != 0 {
		return syscall.EINVAL
	}
	return n.d.rename(n.id, name, target.id, to)
}

// Open opens a file.
func (n *fuseNode) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	if errno := n.ask(OpOpen, ""); errno != 0 {
		return nil, 0, errno
	}
	if flags&syscall.O_TRUNC != 0 {
		if errno := n.d.truncate(n.id, 0); errno != 0 {
			return nil, 0, errno
		}
	}
	if n.mode == EveryCall && flags&syscall.O_ACCMODE == syscall.O_RDONLY {
		return &handle{}, fuse.FOPEN_DIRECT_IO, 0 // the page cache would hide a failed read by repeating it
	}
	return &handle{}, 0, 0
}

func (n *fuseNode) Read(_ context.Context, _ fs.FileHandle, into []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	if errno := n.ask(OpRead, ""); errno != 0 {
		return nil, errno
	}
	got, errno := n.d.read(n.id, into, off)
	return fuse.ReadResultData(into[:got]), errno
}

func (n *fuseNode) Write(_ context.Context, f fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	if h, ok := f.(*handle); ok {
		h.written.Store(true)
	}
	return uint32(len(data)), n.d.write(n.id, data, off) // the kernel ignores the count if the write failed
}

// Fsync syncs a file or a directory.
func (n *fuseNode) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return n.d.sync(n.id) }

// Flush is the close of a descriptor. ENOSYS tells the kernel not to send it again.
func (n *fuseNode) Flush(_ context.Context, f fs.FileHandle) syscall.Errno {
	if n.mode != EveryCall {
		return syscall.ENOSYS
	}
	if h, ok := f.(*handle); ok && h.written.Load() {
		return n.ask(OpCloseWritten, "")
	}
	return n.ask(OpClose, "")
}

// Setlk grants every lock: a disk has one broker.
func (n *fuseNode) Setlk(context.Context, fs.FileHandle, uint64, *fuse.FileLock, uint32) syscall.Errno {
	return n.ask(OpLock, "")
}

// Statfs reports plenty of free space, or 64 MiB of 64 GiB if the disk is full.
func (n *fuseNode) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	out.Bsize, out.Frsize, out.Blocks, out.Bfree, out.Bavail = 4096, 4096, 1<<24, 1<<24, 1<<24
	out.Files, out.Ffree, out.NameLen = 1<<20, 1<<20, 255
	n.d.Locked(func() {
		if n.d.Full {
			out.Bfree, out.Bavail = 1<<14, 1<<14
		}
	})
	return n.ask(OpStatfs, "")
}

// Where names a step for a message.
func (o *Step) Where() string {
	what := map[Kind]string{
		OpWrite: "write", OpTruncate: "truncate", OpLink: "create", OpUnlink: "remove", OpRename: "rename", OpSync: "sync", OpSyncFailed: "failed sync",
		OpOpen: "open", OpRead: "read", OpStat: "stat", OpList: "listing", OpLock: "lock", OpStatfs: "statfs", OpClose: "close",
		OpCloseWritten: "close after write",
	}[o.Kind]
	return fmt.Sprintf("%s of %s", what, o.Path)
}
