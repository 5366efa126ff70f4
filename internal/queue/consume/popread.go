package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// reading is a candidate's pending or finished read, which happens outside the lock.
type reading struct {
	view      *store.View
	cursor    *state.Cursor // the read is valid only while this is the group's cursor
	from      queend.Offset
	want      int
	filtering *filtering        // nil unless the group has a filter
	loaded    []segment.Message // nil until the read has finished
	counted   bool              // the read is counted in the group's Reads
}

// start replaces the read with one for the next messages of c.
func (r *reading) start(c *candidate, want int, view *store.View) {
	r.end(c.group)
	*r = reading{view: view, cursor: c.pos.Cursor, from: c.from, want: want}
}

// covers reports whether the read has the next messages of c. One that has ended early would do so again.
func (r *reading) covers(c *candidate, want int) bool {
	enough := want <= r.want || len(r.loaded) < r.want
	return r.view != nil && r.loaded != nil && r.from == c.from && r.cursor == c.pos.Cursor && enough
}

func (r *reading) pending() bool { return r.view != nil && r.loaded == nil }

func (r *reading) first(n int) []segment.Message { return r.loaded[:min(n, len(r.loaded))] }

// bytes returns the size of the payloads that were read, whether or not they have matched.
func (r *reading) bytes() int64 {
	if r.filtering != nil {
		return payloadBytes(r.loaded) + r.filtering.passedBytes
	}
	return payloadBytes(r.loaded)
}

func payloadBytes(msgs []segment.Message) (n int64) {
	for i := range msgs {
		n += int64(len(msgs[i].Payload))
	}
	return n
}

// end forgets the read, and unpins its files.
func (r *reading) end(g *state.Group) {
	if r.counted {
		delivery.Of(g).Reads.End()
	}
	if r.view != nil {
		r.view.Release()
	}
	*r = reading{}
}

func (p *popPlan) needsDisk() bool {
	return p.lookup.Pending() || slices.ContainsFunc(p.picked, (*candidate).awaitsRead)
}

func (c *candidate) awaitsRead() bool {
	setAside := c.postponed || c.damage != nil
	forJobs := c.jobs.pending() && !setAside
	return forJobs || c.read.pending()
}

// countReads lets other pops wait for the disk reads of a pop with autoAck. Such a pop takes no
// lease, so the messages behind its batch stay deliverable, and no other pop may report that there
// are none (R12). A pop with a lease would withhold one partition anyway, but may leave some of several,
// and may fail to read from the bucket or find no match.
func (p *popPlan) countReads() {
	for _, c := range p.picked {
		mayLeaveSome := p.req.AutoAck || len(p.picked) > 1 || c.cold || c.read.filtering != nil || c.jobs != nil
		if mayLeaveSome && !p.req.Pinned && !c.read.counted {
			c.read.counted = true
			delivery.Of(c.group).Reads.Begin()
		}
		jobsLackMemory := c.jobs != nil && c == p.lack.candidate
		if jobsLackMemory {
			p.countAwaitedJobs(c)
		}
		if c.jobs.pending() || jobsLackMemory {
			p.shareReads(c)
		}
	}
}

// nextOtherRead returns a channel that is closed when a counted read of the pop's groups ends, or nil if
// there is none. Waiting for it, unlike reading the same messages, cannot starve the pop that began first.
func (p *popPlan) nextOtherRead() <-chan struct{} {
	if p.req.Pinned { // a pinned pop does not use the ready queue, so it misses nothing
		return nil
	}
	for _, g := range p.groups() {
		if ended := delivery.Of(g).Reads.NextEnd(); ended != nil {
			if g.Filter != nil { // the other pop may go from one read to the next for as long as nothing matches (G8)
				p.passingSince = cmp.Or(p.passingSince, p.svc.engine.Now())
			}
			return ended
		}
	}
	return nil
}

// read does the work that the last attempt asked for. The caller does not hold the lock.
func (p *popPlan) read() error {
	if g := p.unswept; g != nil {
		p.unswept = nil
		p.svc.engine.Locked(func() { p.svc.engine.Sweeps.Continue(g) })
	}
	if ended := p.otherRead; ended != nil {
		p.otherRead = nil
		select {
		case <-ended:
		case <-p.ctx.Done():
		}
	}
	defer func() { p.yielded = p.yielded || p.meter.Share.Waited() }()
	if err := p.awaitMemory(); err != nil {
		return err
	}
	if err := p.awaitRoom(); err != nil {
		return err
	}
	if err := p.loadLookups(); err != nil {
		return p.noteDamage(err)
	}
	return p.readCandidates()
}

// readCandidates does the reads that the candidates have started, within the size of one response.
func (p *popPlan) readCandidates() error {
	bytes, other := p.svc.engine.Config.PopMaxBytes, int64(store.MaxPageOtherBytes)
	hasRead := false
	for _, c := range p.picked {
		if !c.awaitsRead() {
			continue
		}
		if hasRead && !p.mayReadFurther() {
			c.read.loaded, c.postponed = []segment.Message{}, true
			continue
		}
		if c.jobs != nil {
			n, err := p.readJobs(c, bytes)
			if err != nil {
				return err
			}
			bytes, hasRead = bytes-n, hasRead || n > 0
			continue
		}
		c.read.view.OtherBudget, c.read.view.Meter = other, p.meter
		if c.cold {
			c.read.view.Patience = p.patienceFor(c, false)
		}
		msgs, err := p.readFromBookmark(c, max(bytes, 0))
		other = c.read.view.OtherBudget
		if isUnreadable(err) && !p.req.Pinned {
			p.putAside(c, err)
			continue
		}
		if err != nil {
			return p.noteDamage(err)
		}
		c.read.loaded = msgs
		bytes -= c.read.bytes()
		hasRead = hasRead || len(msgs) > 0
	}
	return nil
}

func isUnreadable(err error) bool { return store.IsDamage(err) || store.IsBucketFailure(err) }

// readFromBookmark reads a candidate's messages, resuming where the previous pop stopped if that
// position is still cached.
func (p *popPlan) readFromBookmark(c *candidate, maxBytes int64) (msgs []segment.Message, err error) {
	key := cursorKey{c.partition.ID, c.group.ID}
	if at, known := p.svc.bookmarks.Take(key); known {
		c.read.view.Bookmark = at
	}
	if c.read.filtering != nil {
		msgs, err = p.readMatching(c, maxBytes)
	} else {
		msgs, err = c.read.view.Read(maxBytes)
	}
	if at := c.read.view.Bookmark; at.Inside() {
		p.svc.bookmarks.Put(key, at, at.Size())
		c.read.view.Bookmark = &segment.Bookmark{}
	}
	c.read.view.Bookmark.Release() // or each candidate would keep a decoded block
	return msgs, err
}

// bookmarkBytes bounds the decoded segment data that pops keep for the next pop of the
// same group and partition.
const bookmarkBytes = 32 << 20
