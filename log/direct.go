package log

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

// direct writes log files with O_DIRECT, one file at a time and each from its start. Data that is
// synced at once and read only at startup gains nothing from the page cache: it pays for
// allocating, filling and writing back pages, and evicts message data. The price is that startup
// always reads the log from disk. A sync is still needed to flush the drive's cache.
//
// Direct I/O writes whole blocks. The last block is therefore padded with zeros, which end the log
// (see group.go), and is rewritten with the next entry, as the page cache would do.
type direct struct {
	mapped []byte
	page   []byte // aligned part of mapped; starts with the file's last, partial block
}

const (
	blockBytes = 4 << 10
	// hugePage is the buffer size. A huge page is physically contiguous; from small pages, a
	// direct write of 100 KiB is no faster than a buffered one.
	hugePage = 2 << 20
)

// newDirect returns nil if the buffer cannot be mapped.
func newDirect() *direct {
	mapped, err := syscall.Mmap(-1, 0, 2*hugePage, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	skip := -uintptr(unsafe.Pointer(&mapped[0])) % hugePage
	d := &direct{mapped: mapped, page: mapped[skip:][:hugePage]}
	_ = syscall.Madvise(d.page, syscall.MADV_HUGEPAGE) //nolint:errcheck // only a hint
	return d
}

// free unmaps the buffer. d may be nil.
func (d *direct) free() {
	if d != nil {
		_ = syscall.Munmap(d.mapped) //nolint:errcheck // cannot fail for a valid mapping
	}
}

// write writes entry and at least one zero at byte at of f, which must be the end of the previous
// entry. It returns the end of the padding.
func (d *direct) write(f *os.File, entry []byte, at int64) (end int64, err error) {
	if at == 0 {
		setFlags(f, syscall.O_DIRECT)
	}
	n := int(at % blockBytes)
	at -= int64(n)
	for ; n+len(entry) >= len(d.page); n, at = 0, at+int64(len(d.page)) {
		entry = entry[copy(d.page[n:], entry):]
		if err := writeBlocks(f, d.page, at); err != nil {
			return 0, err
		}
	}
	n += copy(d.page[n:], entry)
	last := n - n%blockBytes
	blocks := d.page[:last+blockBytes]
	clear(blocks[n:])
	if err := writeBlocks(f, blocks, at); err != nil {
		return 0, err
	}
	copy(d.page, blocks[last:n])
	return at + int64(len(blocks)), nil
}

// writeBlocks falls back to buffered I/O if the file system requires larger blocks.
func writeBlocks(f *os.File, blocks []byte, at int64) error {
	_, err := f.WriteAt(blocks, at)
	if errors.Is(err, syscall.EINVAL) {
		setFlags(f, 0)
		_, err = f.WriteAt(blocks, at)
	}
	return err
}

// setFlags sets a file's status flags. It ignores errors, because a file system without O_DIRECT
// gets the same bytes through the page cache.
func setFlags(f *os.File, flags uintptr) {
	_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETFL, flags)
}
