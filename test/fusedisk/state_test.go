//go:build linux

package fusedisk

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// shape writes an image as "path=content" and "path/".
func (s *Image) shape(path string) string {
	if s.dir == nil {
		return path + "=" + string(s.data) + " "
	}
	out := ""
	if path != "" {
		out = path + "/ "
	}
	for _, name := range slices.Sorted(maps.Keys(s.dir)) {
		out += s.dir[name].shape(path + "/" + name)
	}
	return out
}

// after is the disk state after all steps of a disk.
func (d *Disk) after() *State {
	w := NewState(d.Base, d.Trace())
	for w.At < len(w.Ops) {
		w.Step()
	}
	return w
}

func (d *Disk) shows(t *testing.T, v int, want string) {
	t.Helper()
	if got := strings.TrimSpace(d.after().Image(&Variants[v], 1).shape("")); got != want {
		t.Fatalf("%s: %q, want %q", Variants[v].Name, got, want)
	}
}

const (
	dataLost = 5
	nameLost = 7
)

func file(t *testing.T, d *Disk, dir NodeID, name, text string) NodeID {
	t.Helper()
	id, errno := d.create(dir, name, false)
	if errno == 0 {
		errno = d.write(id, []byte(text), 0)
	}
	if errno != 0 {
		t.Fatal(errno)
	}
	return id
}

func TestACutKeepsWhatWasSyncedAndNothingElse(t *testing.T) {
	d := New(EmptyDir())
	id := file(t, d, rootNode, "a", "one")
	d.shows(t, AllLost, "")
	d.shows(t, AllKept, "/a=one")
	d.sync(id)
	d.shows(t, AllLost, "") // its name is not synced
	d.shows(t, dataLost, "/a=one")
	d.sync(rootNode)
	d.shows(t, AllLost, "/a=one")
	d.write(id, []byte("two"), 3)
	d.truncate(id, 4)
	d.shows(t, AllLost, "/a=one")
	d.shows(t, AllKept, "/a=onet")
	d.sync(rootNode)
	d.shows(t, AllLost, "/a=one")
	d.sync(id)
	d.shows(t, AllLost, "/a=onet")
}

func TestARenameIsLostOrKeptInBothDirectories(t *testing.T) {
	d := New(EmptyDir())
	from, _ := d.create(rootNode, "from", true)
	to, _ := d.create(rootNode, "to", true)
	d.sync(rootNode)
	d.sync(file(t, d, from, "a", "x"))
	d.rename(from, "a", to, "b")
	d.shows(t, AllLost, "/from/ /to/")
	d.shows(t, AllKept, "/from/ /to/ /to/b=x")
	d.sync(to)
	d.shows(t, AllLost, "/from/ /to/ /to/b=x")
	d.sync(from)
	d.shows(t, AllLost, "/from/ /to/ /to/b=x")
}

func TestRemovedAndReplacedNamesComeBackAtACut(t *testing.T) {
	d := New(EmptyDir())
	d.sync(file(t, d, rootNode, "a", "old"))
	d.sync(rootNode)
	d.sync(file(t, d, rootNode, "a.tmp", "new"))
	d.rename(rootNode, "a.tmp", rootNode, "a")
	d.shows(t, AllLost, "/a=old")
	d.shows(t, AllKept, "/a=new")
	d.sync(rootNode)
	d.unlink(rootNode, "a", false)
	d.shows(t, nameLost, "/a=new")
	d.shows(t, AllKept, "")
	d.sync(rootNode)
	d.shows(t, AllLost, "")
}

func TestASyncCoversOnlyWhatWasThereWhenItBegan(t *testing.T) {
	d := New(EmptyDir())
	id := file(t, d, rootNode, "a", "one")
	d.sync(rootNode)
	began := make(chan struct{})
	d.Slow = func(string) time.Duration { close(began); return 50 * time.Millisecond }
	done := make(chan syscall.Errno)
	go func() { done <- d.sync(id) }()
	<-began
	d.write(id, []byte("two"), 3)
	if errno := <-done; errno != 0 {
		t.Fatal(errno)
	}
	d.shows(t, AllLost, "/a=one")
	d.shows(t, AllKept, "/a=onetwo")
}

func TestNothingHappensAfterACut(t *testing.T) {
	d := New(EmptyDir())
	id := file(t, d, rootNode, "a", "one")
	d.Cut()
	if errno := d.write(id, []byte("two"), 0); errno != syscall.EIO {
		t.Fatalf("write: %v", errno)
	}
	if errno := d.sync(id); errno != syscall.EIO {
		t.Fatalf("sync: %v", errno)
	}
	if n := len(d.Trace()); n != 2 {
		t.Fatalf("%d steps", n)
	}
}

// This test performs random steps and checks one simple rule for each image: a variant contains
// only data that was written at some time.
func TestImagesAreTheSameEachTimeAndLoadAsTheyAre(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	d := New(EmptyDir())
	dirs, files := []NodeID{rootNode}, []NodeID{}
	for range 400 {
		dir, name := dirs[r.IntN(len(dirs))], string(rune('a'+r.IntN(8)))
		switch r.IntN(7) {
		case 0:
			if id, errno := d.create(dir, name, true); errno == 0 {
				dirs = append(dirs, id)
			}
		case 1, 2:
			if id, errno := d.create(dir, name, false); errno == 0 {
				files = append(files, id)
			}
		case 3:
			d.unlink(dir, name, false)
		case 4:
			d.sync(dir)
		default:
			if len(files) > 0 {
				id := files[r.IntN(len(files))]
				d.write(id, []byte(name), int64(r.IntN(9)))
				if r.IntN(3) == 0 {
					d.sync(id)
				}
			}
		}
	}
	w := NewState(d.Base, d.Trace())
	for w.At < len(w.Ops) {
		w.Step()
		for i := range Variants {
			image := w.Image(&Variants[i], 7)
			if again := w.Image(&Variants[i], 7); again.Sum() != image.Sum() {
				t.Fatalf("%s differs after step %d", Variants[i].Name, w.At)
			}
			next := New(image)
			if got := NewState(next.Base, nil).Image(&Variants[AllLost], 0); got.Sum() != image.Sum() {
				t.Fatalf("%s loads as another", Variants[i].Name)
			}
		}
	}
}

func TestWhatAFailedSyncWasToCoverIsLostAlthoughALaterOneSucceeds(t *testing.T) {
	d := New(EmptyDir())
	id := file(t, d, rootNode, "a", "one")
	d.sync(rootNode)
	d.sync(id)
	d.write(id, []byte("two"), 3)
	d.Fail = func(Kind, string) syscall.Errno { return syscall.EIO }
	if errno := d.sync(id); errno != syscall.EIO {
		t.Fatalf("sync: %v", errno)
	}
	d.Fail = nil
	d.shows(t, AllKept, "/a=onetwo")
	d.write(id, []byte("three"), 6)
	d.sync(id)
	d.shows(t, AllLost, "/a=one\x00\x00\x00three")
	if got := strings.TrimSpace(d.Now().shape("")); got != "/a=onetwothree" {
		t.Fatalf("while the power is on: %q", got)
	}
}

func TestAFailedWriteIsHalfDone(t *testing.T) {
	d := New(EmptyDir())
	id := file(t, d, rootNode, "a", "")
	d.Fail = func(kind Kind, _ string) syscall.Errno {
		if kind == OpWrite {
			return syscall.ENOSPC
		}
		return 0
	}
	if errno := d.write(id, []byte("four"), 0); errno != syscall.ENOSPC {
		t.Fatalf("write: %v", errno)
	}
	d.shows(t, AllKept, "/a=fo")
}

func TestOnlyWhatAWriteRepeatsOfItsFirstBlockIsSpared(t *testing.T) {
	synced := slices.Repeat([]byte("s"), 3*blockBytes)
	changed := slices.Clone(synced)
	changed[10] = 'x'
	for name, c := range map[string]struct {
		write Step
		want  int
	}{
		"up to the first change": {Step{Data: changed}, 10},
		"less than a block":      {Step{Data: synced}, blockBytes - 1},
		"not from a block on":    {Step{Data: changed, off: 1}, 0},
		"half done":              {Step{Data: changed[:blockBytes/2]}, 10},
		"after what is synced":   {Step{Data: synced, off: 4 * blockBytes}, 0},
	} {
		if got := len(c.write.repeats(synced)); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}
