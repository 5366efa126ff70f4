package raftlog

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/platform"
)

// placed is a log on a machine.
type placed struct {
	Config
	Machine Machine
}

func (p placed) open(t *testing.T) *Log {
	l := opened(t, p.Config)
	assert.NilError(t, l.KeepEndMark(p.Machine))
	return l
}

// marked returns a whole log with three entries, which is still open.
func marked(t *testing.T) (placed, *Log) {
	c := placed{created(t, Base{}), Machine{Boot: "first", Now: time.Now, ChangedAt: platform.ChangedAt}}
	l := c.open(t)
	assert.Assert(t, !l.Whole())
	assert.NilError(t, l.KeepProof())
	assert.NilError(t, l.Append(run(1, 3, 1), 0))
	return c, l
}

// image returns a copy of a log as it is now on disk. Its files count as unchanged.
func image(t *testing.T, c placed) placed {
	from := c.Dir
	c.Dir = filepath.Join(t.TempDir(), "raft")
	c.Machine.ChangedAt = func(*os.File) (time.Time, error) { return time.Time{}, nil }
	assert.NilError(t, os.CopyFS(c.Dir, os.DirFS(from)))
	return c
}

func TestEndMarkOfAnOpenLogCountsUntilTheMachineRestarts(t *testing.T) { // CL23
	for boot, want := range map[string]bool{"first": true, "second": false, "": false} {
		c, _ := marked(t)
		c = image(t, c)
		c.Machine.Boot = boot
		assert.Equal(t, c.open(t).Whole(), want, boot)
	}
}

func TestEndMarkOfAClosedLogCountsOnce(t *testing.T) {
	c, l := marked(t)
	assert.NilError(t, l.Close())
	c = image(t, c)
	c.Machine.Boot = "another"
	assert.Assert(t, c.open(t).Whole())
	c = image(t, c)
	c.Machine.Boot = "a third"
	assert.Assert(t, !c.open(t).Whole())
}

func TestEndMarkDoesNotCountForAnotherLog(t *testing.T) {
	for name, next := range map[string]uint64{"appended": 4, "replaced": 3} {
		t.Run(name, func(t *testing.T) {
			c, l := marked(t)
			before := image(t, c)
			assert.NilError(t, l.Append(run(next, next, 2), 0))
			assert.NilError(t, os.Rename(filepath.Join(c.Dir, endName), filepath.Join(before.Dir, endName)))
			assert.Assert(t, !before.open(t).Whole())
		})
	}
}

func TestEndMarkDoesNotCountAfterAProgramThatKeepsNone(t *testing.T) {
	c, l := marked(t)
	assert.NilError(t, l.Close())
	l = opened(t, c.Config)
	assert.NilError(t, l.Append(run(4, 4, 1), 0))
	assert.NilError(t, l.Close())
	assert.Assert(t, !image(t, c).open(t).Whole())
}

func TestEndMarkDoesNotCountInACopy(t *testing.T) {
	c, l := marked(t)
	l.machine.Now = func() time.Time { return time.Now().Add(-time.Minute) }
	assert.NilError(t, l.Close())
	c = image(t, c)
	assert.NilError(t, os.Chtimes(filepath.Join(c.Dir, endName), time.Time{}, time.Now().Add(-time.Minute)))
	c.Machine.ChangedAt = platform.ChangedAt
	assert.Assert(t, !c.open(t).Whole())
}
