package raftlog

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/platform"
)

// marked returns a whole log with three entries, which is still open.
func marked(t *testing.T) (Config, *Log) {
	c := created(t, Base{})
	c.Machine = &Machine{Boot: "first", Now: time.Now, ChangedAt: platform.ChangedAt}
	l := opened(t, c)
	assert.Assert(t, !l.Whole())
	assert.NilError(t, l.Vouch())
	assert.NilError(t, l.Append(run(1, 3, 1), 0))
	return c, l
}

// image returns the configuration of a log as it is now on disk, on the same machine. Its files count as
// unchanged.
func image(t *testing.T, c Config) Config {
	from, machine, now := c.Dir, *c.Machine, time.Now()
	machine.Now = func() time.Time { return now }
	machine.ChangedAt = func(*os.File) (time.Time, error) { return time.Time{}, nil }
	c.Dir, c.Machine = filepath.Join(t.TempDir(), "raft"), &machine
	assert.NilError(t, os.CopyFS(c.Dir, os.DirFS(from)))
	return c
}

func TestEndMarkOfAnOpenLogCountsUntilTheMachineRestarts(t *testing.T) { // CL23
	for boot, want := range map[string]bool{"first": true, "second": false, "": false} {
		c, _ := marked(t)
		c = image(t, c)
		c.Machine.Boot = boot
		assert.Equal(t, opened(t, c).Whole(), want, boot)
	}
}

func TestEndMarkOfAClosedLogCountsOnce(t *testing.T) {
	c, l := marked(t)
	assert.NilError(t, l.Close())
	c = image(t, c)
	c.Machine.Boot = "another"
	assert.Assert(t, opened(t, c).Whole())
	c = image(t, c)
	c.Machine.Boot = "a third"
	assert.Assert(t, !opened(t, c).Whole())
}

func TestEndMarkDoesNotCountForAnotherLog(t *testing.T) {
	for name, next := range map[string]uint64{"appended": 4, "replaced": 3} {
		t.Run(name, func(t *testing.T) {
			c, l := marked(t)
			before := image(t, c)
			assert.NilError(t, l.Append(run(next, next, 2), 0))
			assert.NilError(t, os.Rename(filepath.Join(c.Dir, endName), filepath.Join(before.Dir, endName)))
			assert.Assert(t, !opened(t, before).Whole())
		})
	}
}

func TestEndMarkDoesNotCountAfterAProgramThatKeepsNone(t *testing.T) {
	c, l := marked(t)
	assert.NilError(t, l.Close())
	older := c
	older.Machine = nil
	l = opened(t, older)
	assert.NilError(t, l.Append(run(4, 4, 1), 0))
	assert.NilError(t, l.Close())
	assert.Assert(t, !opened(t, image(t, c)).Whole())
}

func TestEndMarkDoesNotCountInACopy(t *testing.T) {
	c, l := marked(t)
	c.Machine.Now = func() time.Time { return time.Now().Add(-time.Minute) }
	assert.NilError(t, l.Close())
	c = image(t, c)
	assert.NilError(t, os.Chtimes(filepath.Join(c.Dir, endName), time.Time{}, time.Now().Add(-time.Minute)))
	c.Machine.ChangedAt = platform.ChangedAt
	assert.Assert(t, !opened(t, c).Whole())
}
