package raftlog

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/log"
)

// segments returns the paths of the log's files, oldest first.
func segments(t *testing.T, c Config) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(c.Dir, walName, "0*", "0*"))
	assert.NilError(t, err)
	return paths
}

func flip(t *testing.T, path string, offset int) {
	t.Helper()
	data, err := os.ReadFile(path)
	assert.NilError(t, err)
	data[offset] ^= 1
	assert.NilError(t, os.WriteFile(path, data, 0o600))
}

// tree returns the contents of all files and the names of all directories around the log.
func tree(t *testing.T, c Config) map[string]string {
	t.Helper()
	files := map[string]string{}
	assert.NilError(t, filepath.WalkDir(filepath.Dir(c.Dir), func(path string, e fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !e.IsDir() {
			data, err = os.ReadFile(path)
		}
		files[path] = string(data)
		return err
	}))
	return files
}

func record(t testing.TB, commit uint64, e *raftpb.Entry) []byte {
	t.Helper()
	rec, err := proto.MarshalOptions{}.MarshalAppend(appendRecordHeader(nil, commit), e)
	assert.NilError(t, err)
	return rec
}

// appendUnchecked appends a record to a closed log without the checks of Append.
func appendUnchecked(t *testing.T, c Config, rec []byte) {
	t.Helper()
	wal, _, err := log.Open(log.Config{Dir: filepath.Join(c.Dir, walName), Quarantine: c.Quarantine, Sync: c.Sync}, 1,
		func(position, []byte) error { return nil })
	assert.NilError(t, err)
	wal.Append(rec)
	assert.NilError(t, wal.Close())
}

// closedLog returns a log with the entries 1 to 9, of which 6 are committed. Its four segments are
// that of Create and one for every three entries.
func closedLog(t *testing.T) Config {
	t.Helper()
	c := created(t, Base{})
	for i := uint64(1); i < 9; i += 3 {
		l := opened(t, c)
		assert.NilError(t, l.Append(run(i, i+2, 1), i-1))
		assert.NilError(t, l.Close())
	}
	return c
}

// refuses checks that Open, Verify and Read change nothing, and returns their errors.
func refuses(t *testing.T, c Config) []error {
	t.Helper()
	before := tree(t, c)
	_, openErr := Open(c)
	_, _, _, verifyErr := Verify(c.Dir)
	readErr := Read(c.Dir, func(*raftpb.Entry) error { return nil })
	assert.DeepEqual(t, tree(t, c), before)
	return []error{openErr, verifyErr, readErr}
}

func TestDamageIsRefusedAndNothingChanges(t *testing.T) {
	remove := func(names ...string) func(*testing.T, Config) {
		return func(t *testing.T, c Config) {
			for _, name := range names {
				path := filepath.Join(c.Dir, name)
				_, err := os.Stat(path)
				assert.NilError(t, errors.Join(err, os.RemoveAll(path)))
			}
		}
	}
	add := func(rec []byte) func(*testing.T, Config) {
		return func(t *testing.T, c Config) { appendUnchecked(t, c, rec) }
	}
	const generation = "wal/0000000000000000000"
	otherTerm := batchEntry(10, 1, 10, 1, 1)
	otherTerm.Term = new(uint64(2))
	for name, damage := range map[string]func(*testing.T, Config){
		"no directory":          remove("."),
		"no base":               remove(baseName),
		"no records":            remove(walName),
		"no first generations":  remove(generation+"1", generation+"2"),
		"no middle generation":  remove(generation + "3"),
		"no last generation":    remove(generation + "4"),
		"flipped base":          func(t *testing.T, c Config) { flip(t, filepath.Join(c.Dir, baseName), 20) },
		"flipped old entry":     func(t *testing.T, c Config) { flip(t, segments(t, c)[1], 200) },
		"flipped last entry":    func(t *testing.T, c Config) { flip(t, segments(t, c)[3], 200) },
		"cut segment":           func(t *testing.T, c Config) { assert.NilError(t, os.Truncate(segments(t, c)[2], 200)) },
		"gap":                   add(record(t, 6, batchEntry(11, 1, 10, 1, 1))),
		"commit beyond the end": add(record(t, 10, nil)),
		"committed replaced":    add(record(t, 6, batchEntry(6, 2, 6, 1, 1))),
		"CL5 LSN":               add(record(t, 6, batchEntry(10, 1, 11, 1, 1))),
		"CL5 term":              add(record(t, 6, otherTerm)),
		"short record":          add([]byte{recordVersion}),
		"invalid entry":         add(append(record(t, 6, nil), 0xff)),
	} {
		t.Run(name, func(t *testing.T) {
			c := closedLog(t)
			damage(t, c)
			for _, err := range refuses(t, c) {
				assert.ErrorIs(t, err, datadir.ErrDamaged)
			}
		})
	}
}

func TestLostRecordsOfAnEmptyLogAreDamage(t *testing.T) {
	c := created(t, Base{})
	assert.NilError(t, os.RemoveAll(filepath.Join(c.Dir, walName)))
	for _, err := range refuses(t, c) {
		assert.ErrorIs(t, err, datadir.ErrDamaged)
	}
}

func TestUnknownRecordVersionIsNotDamage(t *testing.T) {
	c := closedLog(t)
	appendUnchecked(t, c, []byte{recordVersion + 1})
	for _, err := range refuses(t, c) {
		assert.Assert(t, errors.Is(err, log.ErrVersion) && !errors.Is(err, datadir.ErrDamaged), err)
	}
}

func TestCreateRefusesWhatIsLeftOfALog(t *testing.T) {
	for _, lost := range []string{baseName, walName} {
		c := closedLog(t)
		assert.NilError(t, os.RemoveAll(filepath.Join(c.Dir, lost)))
		before := tree(t, c)
		assert.ErrorContains(t, Create(c.Dir, Base{}), "exists already")
		assert.DeepEqual(t, tree(t, c), before)
	}
}

func TestDamageWhileOpenIsFoundByEntries(t *testing.T) {
	c := closedLog(t)
	l := opened(t, c)
	flip(t, segments(t, c)[2], 200)
	_, err := l.Entries(1, 10, math.MaxUint64)
	assert.ErrorIs(t, err, datadir.ErrDamaged)
}

func TestTornAppendLeavesThePreviousLog(t *testing.T) {
	for _, missing := range []int64{1, 150, 400} {
		c := closedLog(t)
		l := opened(t, c)
		assert.NilError(t, l.Append(run(8, 10, 2), 10))
		crashed := c
		crashed.Dir = filepath.Join(t.TempDir(), "raft")
		assert.NilError(t, os.CopyFS(crashed.Dir, os.DirFS(c.Dir)))
		torn := segments(t, crashed)[4]
		info, err := os.Stat(torn)
		assert.NilError(t, err)
		assert.NilError(t, os.Truncate(torn, info.Size()-missing))

		before := tree(t, crashed)
		_, last, commit, err := Verify(crashed.Dir)
		assert.NilError(t, err)
		assert.Equal(t, [2]uint64{last, commit}, [2]uint64{9, 6})
		assert.DeepEqual(t, tree(t, crashed), before)

		l = opened(t, crashed)
		holds(t, l, run(1, 9, 1))
		assert.Equal(t, l.Commit(), uint64(6))
		assert.NilError(t, l.Append(run(10, 10, 3), 10))
		holds(t, l, append(run(1, 9, 1), run(10, 10, 3)...))
	}
}

// A concurrent Roll splits an Append into two groups, and a crash may keep only the first.
func TestNoRecordCommitsALaterOrSupersededEntry(t *testing.T) {
	c := closedLog(t)
	l := opened(t, c)
	assert.NilError(t, l.Append(run(7, 12, 2), 11))
	assert.NilError(t, l.Close())
	prefix := newContents(storedBase{position: 1})
	assert.NilError(t, scan(c.Dir, 1, func(at position, rec []byte) error {
		err := prefix.replay(at, rec)
		assert.Check(t, prefix.commit <= 6 || prefix.at(prefix.commit).term == 2)
		return err
	}))
	assert.Equal(t, prefix.commit, uint64(11))
}

func TestCrashBetweenTheBaseAndTheDropIsHarmless(t *testing.T) {
	c, undropped := closedLog(t), t.TempDir()
	l := opened(t, c)
	assert.NilError(t, l.Append(run(7, 8, 2), 7))
	assert.NilError(t, os.CopyFS(undropped, os.DirFS(filepath.Join(c.Dir, walName))))
	assert.NilError(t, l.Compact(7, nil))
	assert.NilError(t, l.Close())
	assert.NilError(t, os.RemoveAll(filepath.Join(c.Dir, walName)))
	assert.NilError(t, os.CopyFS(filepath.Join(c.Dir, walName), os.DirFS(undropped)))
	holds(t, opened(t, c), run(8, 8, 2))
}

func TestCompactThatCannotWriteTheBaseDropsNothing(t *testing.T) {
	c := closedLog(t)
	l := opened(t, c)
	assert.NilError(t, os.Mkdir(filepath.Join(c.Dir, baseName+".tmp"), 0o700))
	assert.ErrorContains(t, l.Compact(6, nil), baseName)
	holds(t, l, run(1, 9, 1))
}
