package log

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// Entries overwrite old bytes and end before, at and after block and page boundaries.
func TestWholeBlocksKeepWhatWasWrittenAndEndWithAZero(t *testing.T) {
	only(t, WriterDirect)
	d, err := newBlockBuffer()
	must(t, err)
	defer d.free()
	page := len(d.page)
	// With their length prefixes, the entries have 2, blockBytes-3, 2, blockBytes, 100, ... bytes.
	sizes := []int{1, blockBytes - 5, 1, blockBytes - 2, 99, page - 105, 1, page - 3, 7, 2*page + 5, 3 * blockBytes}
	for range 2 { // the buffer moves on to another file
		path := filepath.Join(t.TempDir(), "segment")
		must(t, os.WriteFile(path, bytes.Repeat([]byte("old"), page), filePerm))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(t, err)
		defer f.Close()
		must(t, setDirect(f))
		var want []byte
		for i, size := range sizes {
			entry := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(entry)
			end, err := d.write(f, entry, int64(len(want)))
			must(t, err)
			want = append(binary.AppendUvarint(want, uint64(size)), entry...)
			got, err := os.ReadFile(path)
			must(t, err)
			zeros := make([]byte, blockBytes-len(want)%blockBytes)
			if !bytes.HasPrefix(got, want) || !bytes.Equal(got[len(want):end], zeros) {
				t.Fatalf("entry %d of %d bytes: the file is not all entries and %d zeros", i, size, len(zeros))
			}
		}
	}
}

func TestBlockPaddingIsNotATornTail(t *testing.T) {
	only(t, WriterDirect)
	d := newDisk(t)
	l, _ := d.open(t)
	add(t, l, 2)
	if info, err := os.Stat(d.newest(t).File); err != nil || info.Size() != blockBytes {
		t.Fatalf("the file is not one block: %v, %v", info, err)
	}
	checkCut(t, d.crash(t), nil)
}
