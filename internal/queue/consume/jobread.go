package consume

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"sync/atomic"

	"queend"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// All workers of a group meet on one partition. If each read its own jobs, they would decode the same block, and all
// but one would find those jobs taken. So the pops that need the disk share one read, which also reads ahead, and the
// following pops claim from that window without leaving the event loop. Messages never change, so a window is never
// stale.
const (
	windowCacheBytes = 32 << 20
	aheadBytes       = 512 << 10 // reading ahead stops at this size
)

// jobsAhead is how many further jobs a read takes. Retries are scattered, so each may cost a block.
var jobsAhead = [jobSources]int{retries: 32, newJobs: 1024}

type windowKey struct {
	cursorKey
	source jobSource
}

func (c *candidate) windowKey(source jobSource) windowKey {
	return windowKey{cursorKey{c.partition.ID, c.group.ID}, source}
}

// jobWindow is the result of a read. It is never modified afterwards.
type jobWindow struct {
	filter   *where.Filter
	examined []state.DoneRange // in order
	msgs     []segment.Message // those of them that match the filter, in order
	bytes    int64             // that these keep in memory
}

// knownJobs are all matching messages in [from, end), in a tail or from a window. The range is empty if they must be
// read.
type knownJobs struct {
	from, end queend.Offset
	tail      *state.Tail
	msgs      []segment.Message
}

func (k knownJobs) all(yield func(segment.Message) bool) {
	if k.tail != nil {
		k.tail.Messages(k.from)(yield)
	} else {
		slices.Values(k.msgs)(yield)
	}
}

// from returns the messages from an offset to the end of the examined range that contains it.
func (w *jobWindow) from(off queend.Offset, filter *where.Filter) knownJobs {
	if w == nil || w.filter != filter {
		return knownJobs{from: off, end: off}
	}
	i := sort.Search(len(w.examined), func(i int) bool { return w.examined[i].Last >= off })
	if i == len(w.examined) || w.examined[i].First > off {
		return knownJobs{from: off, end: off}
	}
	first := sort.Search(len(w.msgs), func(i int) bool { return w.msgs[i].Offset >= off })
	return knownJobs{from: off, end: w.examined[i].Last + 1, msgs: w.msgs[first:]}
}

// knownJobs returns what memory has from an offset on.
func (rd *popReader) knownJobs(c *candidate, source jobSource, from queend.Offset) knownJobs {
	if c.group.Filter == nil && c.partition.InTail(from) {
		return knownJobs{from: from, end: c.partition.End, tail: c.partition.Tail}
	}
	if known := c.jobs.reads[source].window.from(from, c.group.Filter); known.end > from {
		return known
	}
	cached, _ := rd.svc.windows.Get(c.windowKey(source))
	return cached.from(from, c.group.Filter)
}

// jobRead is a read that pops share. The first to leave the lock runs it, so none waits for a pop that has given up.
type jobRead struct {
	key              windowKey
	queue, partition string
	views            []*store.View      // in the order of delivery
	want, most       int                // the jobs that its first pop needs, and those with the ones ahead
	own              state.Reservations // the replays among its jobs, which need not match a filter (G5)
	cold             bool               // it needs the bucket, for which each pop has its own patience

	pops, wanted int // that have joined it, and their jobs; the state lock guards these

	begun  atomic.Bool
	over   chan struct{} // closed when the window is final
	window *jobWindow
}

func (r *jobRead) isOver() bool {
	select {
	case <-r.over:
		return true
	default:
		return false
	}
}

// sourceRead is the part that one candidate has in the reads of a source.
type sourceRead struct {
	shared   *jobRead
	finished bool
	window   *jobWindow
	failure  error // damage, or a failure of the bucket
}

func (r *sourceRead) pending() bool { return r.shared != nil && !r.finished }

func (x *jobCandidate) pending() bool {
	if x == nil {
		return false
	}
	return x.reads[retries].pending() || x.reads[newJobs].pending()
}

func (x *jobCandidate) failure() error {
	return cmp.Or(x.reads[retries].failure, x.reads[newJobs].failure)
}

// startJobRead joins the running read of a source, or begins one for its next spans.
func (rd *popReader) startJobRead(c *candidate, source jobSource, spans iter.Seq[state.JobSpan], want int) {
	rd.svc.leaveRead(&c.jobs.reads[source])
	key := c.windowKey(source)
	r := rd.svc.jobReads[key]
	switch {
	case rd.pop.memory.meter.Share.Overdrawn(): // so it shares no read
		r = rd.svc.newJobRead(c, source, spans, want)
	case r == nil || r.isOver() || r.cold:
		r = rd.svc.newJobRead(c, source, spans, want)
		rd.svc.jobReads[key] = r
	default:
		rd.pop.wait.noteYield(true)
	}
	r.pops++
	r.wanted += want
	c.jobs.reads[source].shared = r
}

func (svc *Service) newJobRead(c *candidate, source jobSource, spans iter.Seq[state.JobSpan], want int) *jobRead {
	part := c.partition
	name, _ := state.BaseName(part.Name)
	r := &jobRead{
		key: c.windowKey(source), queue: part.Queue.Name, partition: name, over: make(chan struct{}),
		want: want, most: want + jobsAhead[source], window: &jobWindow{filter: c.group.Filter},
	}
	left := int64(r.most)
	if c.group.Filter != nil {
		left += maxFiltered
	}
	for span := range spans {
		from := max(span.First, part.Start)
		if n := min(int64(span.Last+1-from), left); n > 0 {
			r.views = append(r.views, svc.store.View(part, from, n))
			r.cold = r.cold || from < part.LocalStart()
			r.own = append(r.own, part.Reservations().Within(from, from+queend.Offset(n))...)
			left -= n
		}
		if left == 0 || len(r.views) == min(r.most, MaxExamined) {
			break
		}
	}
	slices.SortFunc(r.own, func(a, b state.Reservation) int { return cmp.Compare(a.First, b.First) })
	return r
}

// endJobs ends the reads of a candidate's jobs.
func (rd *popReader) endJobs(c *candidate) {
	if c.jobs == nil {
		return
	}
	for source := range jobSources {
		rd.svc.leaveRead(&c.jobs.reads[source])
	}
	c.jobs = nil
}

// leaveRead ends a candidate's part in a read. The last unpins its files.
func (svc *Service) leaveRead(own *sourceRead) {
	r := own.shared
	*own = sourceRead{}
	if r == nil {
		return
	}
	r.pops--
	if r.pops > 0 {
		return
	}
	for _, view := range r.views {
		view.Release()
	}
	if svc.jobReads[r.key] == r {
		delete(svc.jobReads, r.key)
	}
}

// announceJobs tells the other pops which jobs a candidate waits for, if it waits for a read or for memory.
func (rd *popReader) announceJobs(c *candidate) {
	lacksMemory := c == rd.pop.memory.lack.candidate
	if lacksMemory {
		rd.pop.memory.countAwaitedJobs(c)
	}
	if c.jobs.pending() || lacksMemory {
		rd.shareReads(c)
	}
}

// shareReads makes a partition ready again while it has more jobs than the pops want that wait for its reads or for
// memory. Other pops would otherwise take less urgent jobs meanwhile (P4).
func (rd *popReader) shareReads(c *candidate) {
	wanted := rd.svc.jobsAwaitingMemory[cursorKey{c.partition.ID, c.group.ID}]
	for _, r := range c.jobs.reads {
		if r.pending() && r.shared.cold {
			return
		}
		if r.pending() {
			wanted += r.shared.wanted
		}
	}
	if rd.pop.exists(c) && c.pos.MostDeliverable(c.group, c.partition) > int64(max(wanted, c.max)) {
		rd.svc.delivery.UpdateReadiness(c.partition, c.group)
	}
}

// readJobs runs or awaits the reads of a candidate, and returns their size. A pop that has only waited reads for
// itself after a failure, and so does one with the overdraft. The caller does not hold the lock.
func (rd *popReader) readJobs(c *candidate, maxBytes int64) (bytes int64, err error) {
	for source := range jobSources {
		own := &c.jobs.reads[source]
		if !own.pending() {
			continue
		}
		var err error
		switch {
		case own.shared.begun.CompareAndSwap(false, true):
			err = rd.runJobRead(c, own.shared, maxBytes)
		case !own.shared.isOver() && rd.pop.memory.meter.Share.Overdrawn():
			own.finished = true
			continue
		default:
			select {
			case <-own.shared.over:
			case <-rd.pop.ctx.Done(): // the next attempt ends the pop
				return bytes, nil
			}
		}
		if err != nil && !isUnreadable(err) {
			return 0, err
		}
		own.finished, own.window, own.failure = true, own.shared.window, err
		bytes += payloadBytes(own.window.msgs)
	}
	return bytes, nil
}

// runJobRead fills the window of a read, and caches it. An error after some jobs is left to the read that needs the
// others.
func (rd *popReader) runJobRead(c *candidate, r *jobRead, maxBytes int64) error {
	defer close(r.over)
	bookmark := &segment.Bookmark{}
	defer bookmark.Release()
	filler := windowFiller{p: rd.pop, c: c, jobRead: r, budget: maxBytes}
	if r.window.filter != nil {
		filler.budget = min(maxBytes, maxFilteredBytes)
	}
	var err error
	for i, more := 0, true; i < len(r.views) && more; i++ {
		r.views[i].Bookmark, r.views[i].Meter, r.views[i].Sequential = bookmark, rd.pop.memory.meter, rd.sequential
		more, err = filler.readView(r.views[i])
	}
	w := r.window
	if len(w.examined) == 0 {
		if store.IsDamage(err) {
			return measureDamage(r.views[0], err)
		}
		return err
	}
	slices.SortFunc(w.examined, func(a, b state.DoneRange) int { return cmp.Compare(a.First, b.First) })
	sortByOffset(w.msgs)
	if len(w.msgs) > r.want {
		rd.svc.windows.Put(r.key, w, int(w.bytes))
	} else {
		rd.svc.windows.Drop(r.key)
	}
	return nil
}

func sortByOffset(msgs []segment.Message) {
	if len(msgs) < 2 {
		return
	}
	less := func(i, j int) bool { return msgs[i].Offset < msgs[j].Offset }
	if !sort.SliceIsSorted(msgs, less) {
		sort.Slice(msgs, less)
	}
}

// windowFiller runs a read.
type windowFiller struct {
	*jobRead
	p      *popPlan
	c      *candidate
	budget int64 // the bytes that it may still examine
}

// nextStep returns how much to read next, which is nothing once the window is full. The first job, and the others
// that are needed, come in steps of their own, so that damage behind them does not hold them back.
func (f *windowFiller) nextStep() (count, maxBytes int64) {
	w := f.window
	count, maxBytes = int64(f.want-len(w.msgs)), f.budget
	switch {
	case len(w.examined) == 0:
		return 1, 1
	case !f.p.memory.mayReadFurther():
		return 0, 0
	case count <= 0 && !f.cold:
		count, maxBytes = int64(f.most-len(w.msgs)), min(maxBytes, aheadBytes-w.bytes)
	}
	if w.filter != nil && count > 0 {
		count = filterStep
	}
	return count, maxBytes
}

// readView adds the messages of a view to the window, and reports whether that has room for more.
func (f *windowFiller) readView(view *store.View) (more bool, err error) {
	w := f.window
	for view.Left() > 0 {
		count, maxBytes := f.nextStep()
		if count <= 0 || maxBytes <= 0 {
			return false, nil
		}
		if f.cold {
			view.Patience = f.p.reader.patienceFor(f.c, len(w.examined) > 0)
		}
		read, err := view.ReadUpTo(nil, count, maxBytes)
		if len(read) == 0 || err != nil {
			return false, err
		}
		w.examined = append(w.examined, state.DoneRange{First: read[0].Offset, Last: read[len(read)-1].Offset})
		f.budget -= store.Meter{}.Cost(read)
		kept := f.appendMatching(read)
		w.bytes += store.Meter{}.Cost(kept)
		f.c.jobs.charged += f.p.memory.meter.Cost(kept)
	}
	return true, nil
}

// appendMatching adds messages to the window, and returns those whose memory it keeps.
func (f *windowFiller) appendMatching(read []segment.Message) (kept []segment.Message) {
	w, before := f.window, len(f.window.msgs)
	if w.filter == nil {
		w.msgs = append(w.msgs, read...)
		return read
	}
	for i := range read {
		m := &read[i]
		if len(f.own.Within(m.Offset, m.Offset+1)) > 0 || f.p.svc.engine.Matches(w.filter, f.queue, f.partition, m) {
			w.msgs = append(w.msgs, *m)
		}
	}
	return f.p.memory.keepOnly(w.msgs[before:], read)
}
