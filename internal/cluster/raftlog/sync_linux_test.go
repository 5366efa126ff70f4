package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/log"
	"queend/test/syncdisk"
)

// promised is what the calls that have succeeded must leave after a power cut.
type promised struct {
	created                  bool
	term, base, last, commit uint64
	open, closed             bool // neither is set while that changes
}

// cutRig runs a script, and cuts the power before each sync and after each call.
type cutRig struct {
	disk *syncdisk.Disk
	log  *Log

	mu       sync.Mutex
	syncs    int
	promised promised
	cuts     []powerCut
}

type powerCut struct {
	promised
	images []syncdisk.Image
}

// promise is a call, and what its success adds to the promises.
type promise struct {
	call func() error
	adds func(*promised)
}

func configIn(dir string, writer log.Writer) Config {
	return Config{
		Dir: filepath.Join(dir, "raft"), Quarantine: filepath.Join(dir, "quarantine"),
		Writer: writer, SegmentBytes: 4096,
	}
}

func machineAfter(boot string) Machine {
	now := time.Unix(1, 0)
	return Machine{boot, func() time.Time { return now }, func(*os.File) (time.Time, error) { return now, nil }}
}

func (r *cutRig) script(writer log.Writer) []promise {
	c := configIn(r.disk.Dir, writer)
	vote := func(term uint64) promise {
		return promise{
			func() error { return WriteVote(filepath.Join(r.disk.Dir, "vote"), Vote{term, term}) },
			func(p *promised) { p.term = term },
		}
	}
	add := func(first, last, commit uint64) promise {
		return promise{
			func() error { return r.log.Append(run(first, last, 1), commit) },
			func(p *promised) { p.last, p.commit = last, commit },
		}
	}
	open := func() (err error) {
		if r.log, err = Open(c); err != nil {
			return err
		}
		return r.log.KeepEndMark(machineAfter("first boot"))
	}
	roll := func() error {
		r.log.Roll()
		return nil
	}
	compact := func() error { return r.log.Compact(44, nil) }
	return []promise{
		{func() error { return Create(c.Dir, Base{}) }, func(p *promised) { p.created = true }},
		vote(1),
		vote(2),
		{open, func(p *promised) { p.open = true }},
		{func() error { return r.log.KeepProof() }, func(*promised) {}},
		add(1, 40, 1), // fills a file
		add(41, 42, 2),
		add(43, 42, 3), // only the commit index
		{roll, func(*promised) {}},
		add(43, 45, 3),
		{compact, func(p *promised) { p.base, p.commit, p.open = 44, 44, false }},
		{func() error { return r.log.Close() }, func(p *promised) { p.closed = true }},
		{func() error { return nil }, func(p *promised) { p.closed = false }},
		{open, func(p *promised) { p.open = true }},
		add(46, 46, 46),
	}
}

// cutsOf runs the script until a call fails, and counts its syncs. The one with the number failing fails.
func cutsOf(t *testing.T, writer log.Writer, failing int) (cuts []powerCut, syncs int) {
	r := new(cutRig)
	r.mu.Lock() // the hook reads disk
	r.disk = syncdisk.New(t, func(string) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.syncs++
		if r.syncs == failing {
			return errors.New("injected")
		}
		if failing == 0 {
			r.cuts = append(r.cuts, powerCut{r.promised, r.disk.Cut()})
		}
		return nil
	})
	r.mu.Unlock()
	for _, step := range r.script(writer) {
		err := step.call()
		assert.Assert(t, err == nil || failing > 0, "%v", err)
		r.mu.Lock()
		if err == nil {
			step.adds(&r.promised)
		}
		if r.syncs >= failing {
			r.cuts = append(r.cuts, powerCut{r.promised, r.disk.Cut()})
		}
		cuts, syncs = r.cuts, r.syncs
		r.mu.Unlock()
		if err != nil {
			break
		}
	}
	if r.log != nil {
		assert.Assert(t, r.log.Close() == nil || failing > 0)
	}
	return cuts, syncs
}

func (p promised) check(t *testing.T, dir string) {
	if p.term > 0 {
		vote, err := ReadVote(filepath.Join(dir, "vote"))
		assert.Assert(t, err == nil && vote.Term >= p.term, "%+v: the vote is %+v, %v", p, vote, err)
	}
	if !p.created {
		return
	}
	l := opened(t, configIn(dir, log.WriterTidwall))
	last, err := l.LastIndex()
	assert.NilError(t, err)
	base, commit := l.Base().Index, l.Commit()
	assert.Assert(t, base >= p.base && last >= p.last && commit >= p.commit,
		"%+v: base %d, last %d, commit %d", p, base, last, commit)
	if last > base {
		holds(t, l, run(base+1, last, 1))
	}
	assert.NilError(t, l.KeepEndMark(machineAfter("second boot")))
	if p.open || p.closed {
		assert.Equal(t, l.Whole(), p.closed, "%+v", p)
	}
}

func TestWhatACallHasPromisedSurvivesAPowerCutAndAFailedSync(t *testing.T) {
	syncdisk.Run(t, func() {
		for _, writer := range []log.Writer{log.WriterTidwall, log.WriterAuto} {
			for failing, syncs := 0, 0; failing <= syncs; failing++ {
				t.Run(fmt.Sprint(writer, " fails sync ", failing), func(t *testing.T) {
					cuts, n := cutsOf(t, writer, failing)
					syncs = max(syncs, n)
					for _, cut := range cuts {
						for _, image := range cut.images {
							cut.check(t, image.Restore(t))
						}
					}
				})
			}
		}
	})
}
