package consume

import (
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// popReader is the part of a pop that gets messages from the disk and the bucket. An attempt only starts reads, under
// the lock. They run in read, without it, and the next attempt finds their results in the candidates.
type popReader struct {
	pop *popPlan
	svc *Service
	req *PopRequest

	lookup *store.IDLookup // the offsets, times and thaws that the candidates need besides their messages
	cold   *coldReads      // nil until the pop meets offloaded messages

	sequential *store.SequentialReaders // while it reads neighbouring partitions, or else nil

	otherRead <-chan struct{} // closed when another pop's read ends; see findOtherRead
	unswept   *state.Group    // a group whose ready queue a sweep is still filling, or nil
}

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

// fetch fills msgs from the tail or from an earlier read. If neither has them, it starts a read and returns false.
func (rd *popReader) fetch(c *candidate, want int, maxBytes int64) bool {
	switch {
	case c.partition.InTail(c.from):
		same := want > 0 && len(c.fromTail) == want && c.fromTail[0].Offset == c.from
		if !same || payloadBytes(c.fromTail) > maxBytes {
			c.fromTail = readFromTail(c.partition, c.from, want, maxBytes)
		}
		c.msgs = c.fromTail
	case c.read.covers(c, want):
		c.msgs = c.read.first(want)
	default:
		c.read.start(c, want, rd.svc.store.View(c.partition, c.from, int64(want)))
		return false
	}
	return true
}

// readFromTail decodes up to limit messages and maxBytes of payload, but at least one.
func readFromTail(p *state.Partition, from queend.Offset, limit int, maxBytes int64) []segment.Message {
	msgs := make([]segment.Message, 0, limit)
	for m := range p.CurrentTail().Messages(from) {
		maxBytes -= int64(len(m.Payload))
		tooLarge := maxBytes < 0 && len(msgs) > 0
		if len(msgs) == limit || tooLarge {
			break
		}
		msgs = append(msgs, m)
	}
	return msgs
}

// waitsForThaw reports whether a queue is frozen, or the one to which a receive may redrive its messages.
func (rd *popReader) waitsForThaw(q *state.Queue) bool {
	r := rd.req.Receive
	forRedrive := r != nil && rd.lookup.WaitsFor(state.QueueKey{Tenant: q.Tenant, Name: r.RedriveTo})
	waits := forRedrive || rd.lookup.WaitsFor(q.QueueKey)
	rd.pop.wait.noteYield(waits)
	return waits
}

func (rd *popReader) needsDisk() bool {
	return rd.lookup.Pending() || slices.ContainsFunc(rd.pop.picker.picked, (*candidate).awaitsRead)
}

func (c *candidate) awaitsRead() bool {
	setAside := c.postponed || c.damage != nil
	forJobs := c.jobs.pending() && !setAside
	return forJobs || c.read.pending()
}

// countReads lets other pops wait for the disk reads of a pop with autoAck. Such a pop takes no
// lease, so the messages behind its batch stay deliverable, and no other pop may report that there
// are none (R12). A pop with a lease would withhold one partition anyway, but may leave some of several,
// and may fail to read from the bucket or find no match. A lease on jobs withholds no others.
func (rd *popReader) countReads() {
	picked := rd.pop.picker.picked
	for _, c := range picked {
		switch {
		case c.jobs != nil:
			rd.countRead(c)
			rd.announceJobs(c)
		case rd.req.AutoAck || len(picked) > 1 || c.cold || c.read.filtering != nil:
			rd.countRead(c)
		}
	}
}

func (rd *popReader) countRead(c *candidate) {
	if !rd.req.Pinned && !c.read.counted {
		c.read.counted = true
		delivery.Of(c.group).Reads.Begin()
	}
}

// findOtherRead reports whether a counted read of the pop's groups is running, and lets read wait for its end. That,
// unlike reading the same messages, cannot starve the pop that began first.
func (rd *popReader) findOtherRead() bool {
	if rd.req.Pinned { // a pinned pop does not use the ready queue, so it misses nothing
		return false
	}
	for _, g := range rd.pop.groups() {
		rd.otherRead = delivery.Of(g).Reads.NextEnd()
		if rd.otherRead == nil {
			continue
		}
		if g.Filter != nil { // the other pop may go from one read to the next for as long as nothing matches (G8)
			rd.pop.wait.notePassing()
		}
		return true
	}
	return false
}

// findUnswept reports whether the ready queue of one of the pop's groups may still be incomplete, and lets read
// continue its sweep.
func (rd *popReader) findUnswept() bool {
	if !rd.svc.engine.Sweeps.Any() || rd.req.Pinned {
		return false
	}
	for _, g := range rd.pop.groups() {
		if rd.svc.engine.Sweeps.Has(g) {
			rd.unswept = g
			return true
		}
	}
	return false
}

// read does the work that the last attempt asked for. The caller does not hold the lock.
func (rd *popReader) read() error {
	if g := rd.unswept; g != nil {
		rd.unswept = nil
		rd.svc.engine.Locked(func() { rd.svc.engine.Sweeps.Continue(g) })
	}
	if ended := rd.otherRead; ended != nil {
		rd.otherRead = nil
		select {
		case <-ended:
		case <-rd.pop.ctx.Done():
		}
	}
	defer func() { rd.pop.wait.noteYield(rd.pop.memory.meter.Share.Waited()) }()
	if err := rd.pop.memory.await(); err != nil {
		return err
	}
	if err := rd.pop.claim.awaitRoom(); err != nil {
		return err
	}
	if err := rd.loadLookups(); err != nil {
		return rd.noteDamage(err)
	}
	return rd.readCandidates()
}

// readCandidates does the reads that the candidates have started, within the size of one response.
func (rd *popReader) readCandidates() error {
	bytes, other := rd.svc.engine.Config.PopMaxBytes, int64(store.MaxPageOtherBytes)
	hasRead := false
	if rd.readsNeighbours() {
		rd.sequential = rd.svc.store.Files.Sequential()
		defer func() {
			rd.sequential.Release()
			rd.sequential = nil
		}()
	}
	for _, c := range rd.pop.picker.picked {
		if !c.awaitsRead() {
			continue
		}
		if hasRead && !rd.pop.memory.mayReadFurther() {
			c.read.loaded, c.postponed = []segment.Message{}, true
			continue
		}
		if c.jobs != nil {
			n, err := rd.readJobs(c, bytes)
			if err != nil {
				return err
			}
			bytes, hasRead = bytes-n, hasRead || n > 0
			continue
		}
		c.read.view.OtherBudget, c.read.view.Meter = other, rd.pop.memory.meter
		c.read.view.Sequential = rd.sequential
		if c.cold {
			c.read.view.Patience = rd.patienceFor(c, false)
		}
		msgs, err := rd.readFromBookmark(c, max(bytes, 0))
		other = c.read.view.OtherBudget
		if isUnreadable(err) && !rd.req.Pinned {
			rd.putAside(c, err)
			continue
		}
		if err != nil {
			return rd.noteDamage(err)
		}
		c.read.loaded = msgs
		bytes -= c.read.bytes()
		hasRead = hasRead || len(msgs) > 0
	}
	return nil
}

// A pop reads ahead in the files if it reads at least fewestNeighbours partitions that follow another, at a distance of
// at most neighbourDistance. For scattered partitions it would copy much that it does not need.
const (
	fewestNeighbours  = 4
	neighbourDistance = 4
)

// readsNeighbours reports whether most reads are for partitions with adjacent numbers. That is usual in a backlog,
// because partitions become ready in the order in which they were created.
func (rd *popReader) readsNeighbours() bool {
	var previous queend.PartitionID
	reads, neighbours := 0, 0
	for _, c := range rd.pop.picker.picked {
		if !c.awaitsRead() {
			continue
		}
		reads++
		if id := c.partition.ID; previous < id && id <= previous+neighbourDistance {
			neighbours++
		}
		previous = c.partition.ID
	}
	return neighbours >= max(reads/2, fewestNeighbours)
}

func isUnreadable(err error) bool { return store.IsDamage(err) || store.IsBucketFailure(err) }

// readFromBookmark reads a candidate's messages, resuming where the previous pop stopped if that
// position is still cached.
func (rd *popReader) readFromBookmark(c *candidate, maxBytes int64) (msgs []segment.Message, err error) {
	key := cursorKey{c.partition.ID, c.group.ID}
	if at, known := rd.svc.bookmarks.Take(key); known {
		c.read.view.Bookmark = at
	}
	if c.read.filtering != nil {
		msgs, err = rd.readMatching(c, maxBytes)
	} else {
		msgs, err = c.read.view.Read(maxBytes)
	}
	if at := c.read.view.Bookmark; at.Inside() {
		rd.svc.bookmarks.Put(key, at, at.Size())
		c.read.view.Bookmark = &segment.Bookmark{}
	}
	c.read.view.Bookmark.Release() // or each candidate would keep a decoded block
	return msgs, err
}

// bookmarkBytes bounds the decoded segment data that pops keep for the next pop of the
// same group and partition.
const bookmarkBytes = 32 << 20
