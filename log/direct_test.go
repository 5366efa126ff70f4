package log

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// Entries overwrite old bytes and end before, at and after block and page boundaries.
func TestWholeBlocksKeepWhatWasWrittenAndEndWithAZero(t *testing.T) {
	sizes := []int{1, blockBytes - 2, 1, blockBytes, 100, hugePage - 101, 1, hugePage, 7, 2*hugePage + 5, 3 * blockBytes}
	// Unaligned memory fails in the same way as a file system with larger blocks.
	refused := &direct{page: make([]byte, hugePage+1)[1:]}
	aligned := newDirect()
	defer aligned.free()
	for _, d := range []*direct{aligned, aligned, refused} {
		path := filepath.Join(t.TempDir(), "segment")
		must(t, os.WriteFile(path, bytes.Repeat([]byte("old"), hugePage), filePerm))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(t, err)
		defer f.Close()
		var want []byte
		for i, size := range sizes {
			entry := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(entry)
			end, err := d.write(f, entry, int64(len(want)))
			must(t, err)
			want = append(want, entry...)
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
	d := newDisk(t)
	l, _ := d.open(t)
	add(t, l, 2)
	if info, err := os.Stat(d.newest(t).File); err != nil || info.Size() != blockBytes {
		t.Fatalf("the file is not one block: %v, %v", info, err)
	}
	checkCut(t, d.crash(t), nil)
}
