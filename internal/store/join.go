package store

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
)

// Every run takes memory, and with very many partitions a flush fills a whole file with runs of
// one or two messages. A join is a merge of many such files. It writes files that each cover a
// range of partitions, in longer runs, and later joins take these files again until their runs are
// long enough. The number of short runs therefore depends on the partitions, not on the messages.
//
// A join can take minutes, so other merges run between its files. Its progress is not stored:
// after a restart, a survey of the runs finds what is left.

// joinTier says that the files whose runs average less than runBytes are joined once that divides
// the number of their runs by factor.
type joinTier struct {
	runBytes int64
	factor   int
}

// Each tier includes the files of the one before, whose runs may lie between its own. Its factor
// must be higher, or those runs alone would make it due.
var joinTiers = []joinTier{{1 << 10, state.FragmentedRuns}, {4 << 10, 12}, {64 << 10, 32}}

const (
	// runMemory is the size of an index.Run.
	runMemory = 80
	// Windows leave a partition up to windowsPerLife times as many runs. Joins cross them once all runs take more
	// memory than windowedTails times Config.TailBytes.
	windowedTails = 3

	// joinFiles is the most files in one join. It bounds the read buffers and the records that list them.
	joinFiles = 512
	// surveyInterval is the time between surveys while the runs do not grow. Such a survey resumes
	// after a lack of room.
	surveyInterval = 10 * state.Minute
)

// joinState is the running join, and when to look for the next one. The zero value looks at once.
type joinState struct {
	merge      *merge // nil if none is running
	surveyRuns int    // the value of Store.flushedRuns at which the next survey is due
	surveyAt   int64  // the time at which it is due at the latest
	err        error  // why the last join failed, until the next survey
}

// planJoin begins a join if one is due, and abandons one that has run out of room. The caller holds
// the lock, which is released in between.
func (mg *Merger) planJoin(space engine.DiskSpace) {
	j := &mg.join
	defer func() { mg.engine.Admission.SetJoining(j.merge != nil) }()
	if space.Room <= 0 {
		j.merge = nil // the merges that free space may need its files
		j.err = nil   // it has been reported, and no join can clear it while the disk is full
		return
	}
	if j.merge != nil {
		return
	}
	if mg.store.Flusher.flushedRuns < j.surveyRuns && mg.engine.Config.Now() < j.surveyAt {
		return
	}
	// A survey visits every partition and run, so it waits for a proportional number of new runs.
	visits := mg.state.Partitions.Len() + mg.countRuns()
	*j = joinState{surveyRuns: mg.store.Flusher.flushedRuns + visits/16 + 1, surveyAt: mg.engine.Config.Now() +
		surveyInterval}
	for _, tier := range joinTiers {
		if j.merge = mg.chooseJoin(tier, space.Room/2); j.merge != nil {
			return
		}
	}
}

// continueJoin writes the next file of the running join, which ends with its first error.
func (mg *Merger) continueJoin() error {
	m := mg.join.merge
	done, err := mg.advance(m)
	if err != nil {
		err = fmt.Errorf("join of %d segment files: %w", len(m.files), err)
		mg.join = joinState{surveyRuns: math.MaxInt, surveyAt: mg.engine.Config.Now() + engine.RetryAfter, err: err}
	} else if done {
		mg.join = joinState{}
		mg.engine.Config.Log.Info("runs joined", "files", len(m.files))
	}
	return err
}

// creditJoin lets flushes add half as many runs as the running join has copied, so that it catches up.
// Long runs count once for every 4 KiB, or a join of those would all but stop the pushes.
func (mg *Merger) creditJoin(part *mergePart) {
	mg.engine.Admission.AddJoinLag(-max(int64(len(part.sources)), part.bytes/(4<<10)) * runMemory / 2)
}

// chooseJoin returns the join of a tier that writes at most room bytes, or nil if none is due.
func (mg *Merger) chooseJoin(tier joinTier, room int64) *merge {
	catalog := mg.state.Catalog.Files
	short := min(tier.runBytes, mg.engine.Config.SegmentBytes/4) // no run grows beyond a file
	files := slices.DeleteFunc(mg.soundFiles(), func(id queend.FileID) bool {
		return catalog[id].LiveBytes() >= short*int64(catalog[id].Runs)
	})
	for _, w := range mg.windowsOf(files) {
		factor := tier.factor
		if w.end < mg.engine.Now() { // it gets no more files, so there is no better moment to wait for
			factor = min(factor, joinTiers[1].factor)
		}
		if m := mg.joinOf(w.files, factor, room); m != nil {
			return m
		}
	}
	if int64(mg.countRuns())*runMemory > windowedTails*mg.engine.Config.TailBytes {
		return mg.joinOf(slices.DeleteFunc(files, mg.endsSoon), tier.factor, room)
	}
	return nil
}

func (mg *Merger) countRuns() (runs int) {
	for _, f := range mg.state.Catalog.Files {
		runs += f.Runs
	}
	return runs
}

// joinOf is chooseJoin for the files of one window.
func (mg *Merger) joinOf(files []queend.FileID, factor int, room int64) *merge {
	catalog := mg.state.Catalog.Files
	if len(files) < factor { // adjacent runs are in different files
		return nil
	}
	all := mg.survey(files, fragmentedOnly)
	files = nil
	for i, id := range all.files { // the files of partitions that are no longer written would only be copied
		if 2*all.neighbours[i] >= catalog[id].Runs {
			files = append(files, id)
		}
	}
	all = mg.narrow(all, files)
	if !all.divides(factor) {
		return nil
	}
	// If not all files fit, then joining the oldest or else the newest is better than nothing.
	for _, order := range []iter.Seq2[int, queend.FileID]{slices.All(files), slices.Backward(files)} {
		if found := mg.narrow(all, mg.fitOneJoin(order, room)); found.divides(2) {
			found.overdue = all.divides(factor * 3 / 2)
			return &found.merge
		}
	}
	return nil
}

// fitOneJoin returns as many of the first files as fit into room bytes, in ascending order.
func (mg *Merger) fitOneJoin(files iter.Seq2[int, queend.FileID], room int64) (ids []queend.FileID) {
	for _, id := range files {
		if room -= mg.state.Catalog.Files[id].LiveBytes(); room < 0 || len(ids) == joinFiles {
			break
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// survey is a possible join, and what it would gain.
type survey struct {
	merge
	before, after int   // the number of runs
	neighbours    []int // for each file, how often one of its runs adjoins another run of the join
	partial       bool  // some partitions were left out, so it is only an estimate
}

func (v *survey) divides(factor int) bool { return v.after > 0 && v.before >= factor*v.after }

// surveyScope says which partitions a survey visits.
type surveyScope uint8

const (
	allPartitions  surveyScope = iota
	fragmentedOnly             // not the dormant ones with few runs, which may be millions and cannot make a join due
)

// survey finds the runs of some files in the partitions. The result is empty if the runs take too
// little memory to be worth a join, which is a quarter of the size of a file, or a sixteenth of a small memory limit.
func (mg *Merger) survey(files []queend.FileID, scope surveyScope) *survey {
	runs := int64(0)
	for _, id := range files {
		runs += int64(mg.state.Catalog.Files[id].Runs)
	}
	worth := mg.engine.Config.SegmentBytes / 4
	if mg.engine.Config.MemoryBytes > 0 {
		worth = min(worth, mg.engine.Config.MemoryBytes/16)
	}
	if runs*runMemory < worth {
		return &survey{}
	}
	return mg.findRuns(files, scope)
}

// findRuns is survey for any number of runs. The caller holds the lock, which is released in between.
func (mg *Merger) findRuns(files []queend.FileID, scope surveyScope) *survey {
	v := &survey{merge: merge{files: files}, neighbours: make([]int, len(files))}
	all := fileLife{oldest: state.Never, first: math.MaxInt64}
	for _, id := range files {
		l := mg.lifeOf(id)
		all.oldest, all.newest = min(all.oldest, l.oldest), max(all.newest, l.newest)
		all.first, all.last = min(all.first, l.first), max(all.last, l.last)
	}
	pacer, visited := mg.store.NewPacer(engine.TaskMerge, Share, mg.engine.Admission.JoinLags), 0
	charge := func(visits int) {
		visited += visits
		if visited >= runStep {
			visited = 0
			mg.engine.Unlocked(func() { pacer.Rest(0) })
		}
	}
	for page := range mg.state.Partitions.PagesFrom(all.first) {
		if page.First > all.last {
			break
		}
		if scope == fragmentedOnly && page.Compact != 0 {
			page.All &^= page.Compact
			v.partial = true
		}
		for p := range mg.state.Partitions.Views(state.InPage(page.First, page.All)) {
			runs := p.Runs()[p.Runs().SinceTime(all.oldest):]
			runs = runs[:runs.SinceTime(all.newest+1)]
			v.add(p.ID, runs)
			charge(partitionCost + len(runs))
		}
		charge(1)
	}
	return v
}

// partitionCost is what a partition counts towards runStep.
const partitionCost = 4

// add counts the runs that a partition has in the surveyed files.
func (v *survey) add(p queend.PartitionID, runs index.Runs) {
	before := v.before
	previous, adjoins := 0, false
	for i := range runs {
		file, found := slices.BinarySearch(v.files, runs[i].File)
		switch {
		case found && adjoins:
			v.before++
			v.neighbours[previous]++
			v.neighbours[file]++
		case found:
			v.before++
			v.after++
		}
		previous, adjoins = file, found
	}
	if v.before > before {
		v.partitions = append(v.partitions, p)
	}
}

// narrow returns the survey of some files of v.
func (mg *Merger) narrow(v *survey, files []queend.FileID) *survey {
	if len(files) == len(v.files) && !v.partial {
		return v
	}
	return mg.survey(files, allPartitions)
}
