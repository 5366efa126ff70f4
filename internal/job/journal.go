package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// JournalQuery asks for a page of the journal of a job (WF2). Lease is "" unless its worker asks.
type JournalQuery struct {
	Report
	From    int64  // the first index that is wanted
	Earlier string // JournalPage.Earlier of the page before, or ""
}

// JournalPage has the newest entries that a query asks for, the oldest first. Its times are wall times.
type JournalPage struct {
	Entries []journal.Entry
	Earlier string // "" if no entry precedes them
	Now     int64
	Run     state.Run

	ParentQueue string // "" unless a parent waits for the job
	Parent      Ref
}

// journalPageBytes is the size after which a page takes no further chunk.
const journalPageBytes = 1 << 20

// Journal returns a page of the journal of a job. That of a job without one is empty.
func (svc *Service) Journal(ctx context.Context, q JournalQuery) (JournalPage, error) {
	r := svc.newReader(ctx, q.Scope)
	defer r.release()
	var page JournalPage
	err := r.findJournal(&q, &page)
	if err == nil {
		err = r.readPage(&q, &page)
	}
	if errors.Is(err, errJournalLost) && q.Lease == "" { // it was erased, or its retention has just ended
		err = nil
	}
	r.presentEntries(page.Entries, &page.Run, page.Now)
	page.Now = r.State.Clock.Wall(page.Now)
	return page, cmp.Or(svc.confirm(ctx), err)
}

// presentEntries gives the entries of a run the wall times that they have at a moment.
func (r *reader) presentEntries(entries []journal.Entry, run *state.Run, now int64) {
	clock := &r.State.Clock
	for i := range entries {
		x := &entries[i]
		if x.At < run.Hurried {
			x.Until = min(x.Until, run.Hurried)
		}
		if x.Until != 0 { // what remains of a sleep does not change with a step of the clock
			x.Until += clock.Wall(now) - now
		}
		x.At = clock.Wall(x.At)
	}
}

// findJournal fills in all of a page but its entries.
func (r *reader) findJournal(q *JournalQuery, page *JournalPage) error {
	if q.Lease == "" {
		if err := r.findRun(&q.Ref, &page.Run); err != nil {
			return err
		}
	}
	return r.plan(func() error {
		if q.Lease != "" {
			held, err := r.held(&q.Report)
			if held == nil {
				return err
			}
			page.Run, _ = r.State.RunAt(r.queue, held.job().At)
		}
		page.Now = max(r.Now, r.State.LastTimestamp)
		if !page.Run.HasParent() || page.Run.Reported || !engine.ScopeOf(r.ctx).Allows(page.Run.Parent.Queue) {
			return nil
		}
		if parent, found := r.State.Run(page.Run.ParentKey()); found {
			page.ParentQueue, page.Parent = parent.Queue, Ref{parent.Home, []byte(parent.TxnID)}
		}
		return nil
	})
}

// findRun looks up the run of a job, also of one that has ended. It is zero if the job has none.
func (r *reader) findRun(ref *Ref, run *state.Run) error {
	var mayBeUnkept bool
	find := func() error {
		*run, mayBeUnkept = state.Run{}, false
		v, err := r.lookUpOwned(ref)
		if err != nil || !r.Ready || r.queue == nil {
			return err
		}
		found, isLive := r.runOf(&v)
		if isLive {
			*run = found
		} else if v.State.Final() && v.timer == nil {
			since := v.subject.pushed            // the end of a message may be recorded after its run was kept
			if v.subject.At == outcome.Nowhere { // only the time tells it from earlier timers with its id
				since = max(since, v.ending.StoredAt)
			}
			*run, isLive = r.KeptRun(r.queue, v.subject.Job, since)
			mayBeUnkept = !isLive && v.subject.At == outcome.Nowhere && r.svc.Endings.hasNoted()
		}
		return nil
	}
	if err := r.planJob(ref, find); err != nil || !mayBeUnkept {
		return err
	}
	r.svc.EndRuns(engine.Request) // until then, nothing leads from a cancelled timer to its run
	return r.plan(find)
}

func (r *reader) readPage(q *JournalQuery, page *JournalPage) error {
	at := page.Run.Journal.Last
	if q.Earlier != "" {
		_, err := fmt.Sscanf(q.Earlier, "%d.%d", &at.Partition, &at.Offset)
		if err != nil || earlierText(at) != q.Earlier || at.Offset < 0 {
			return badRequest("earlier is not that of a page of this journal")
		}
	} else if page.Run.Journal.Length <= q.From {
		return nil
	}
	var err error
	page.Entries, at, err = r.readJournal(&page.Run, at, q.From, journalPageBytes)
	if errors.Is(err, errJournalLost) && at.Partition != page.Run.Journal.Last.Partition {
		return conflict("the journal has been moved since the page before; read it again")
	}
	if at.Offset != queend.NoOffset && err == nil {
		page.Earlier = earlierText(at)
	}
	return cmp.Or(err, r.charge(2*sizeOf(page.Entries)))
}

func earlierText(at state.Address) string { return fmt.Sprintf("%d.%d", at.Partition, at.Offset) }

func sizeOf(entries []journal.Entry) (size int64) {
	for i := range entries {
		size += entries[i].Size()
	}
	return size
}

var errJournalLost = badRequest("a part of the journal of the job is lost, so its steps must not run")

// readJournal follows the chunks of a run back from one, until it has reached an index or read some bytes. It returns
// their entries, the oldest first, and the chunk that precedes them or an address with NoOffset.
func (r *reader) readJournal(
	run *state.Run, at state.Address, from, bytes int64,
) (entries []journal.Entry, rest state.Address, err error) {
	defer func() { slices.Reverse(entries) }()
	for left := run.Journal.Length - from; at.Offset != queend.NoOffset && bytes > 0; r.release() {
		var chunks []outcome.Entry
		err := r.plan(func() (err error) {
			chunks, err = r.someChunks(run.ID, at, from, left > readAheadAfter)
			return err
		})
		for i := 0; i < len(chunks) && bytes > 0 && err == nil; i++ {
			var some []journal.Entry
			some, err = r.open(&chunks[i])
			some = slices.DeleteFunc(some, func(x journal.Entry) bool { return x.Index < from })
			slices.Reverse(some)
			entries, bytes, left = append(entries, some...), bytes-sizeOf(some), chunks[i].Index-from
			at.Offset = chunks[i].Previous
			if left <= 0 {
				at.Offset = queend.NoOffset
			}
		}
		if err != nil {
			return entries, at, err
		}
	}
	return entries, at, nil
}

// A long journal on the disk would need a read for each chunk, so it reads their neighbours too.
const (
	readAheadAfter = 8
	readAhead      = 128
)

// someChunks returns a chunk, and as many before it as are in memory and fit into one hold of the lock.
func (r *reader) someChunks(run queend.ID, at state.Address, from int64, ahead bool) (chunks []outcome.Entry, _ error) {
	p := r.State.Partitions.Peek(at.Partition)
	if p == nil || !p.HoldsJournals() || r.queue == nil || p.Queue.OutcomeOwner() != r.queue.ID {
		return nil, errJournalLost
	}
	for off := at.Offset; len(chunks) < 2*readAhead; {
		chunk := r.At(p, off)
		switch {
		case !r.Ready && len(chunks) > 0:
			r.Ready = true
			return chunks, nil
		case !r.Ready:
			for before := max(off-readAhead, p.Start); ahead && before < off; before++ {
				r.message(p, before)
			}
			return nil, nil
		case !chunk.IsChunkOf(run) || len(chunk.Value) == 0 || chunk.Previous >= off:
			return nil, errJournalLost
		}
		chunks, off = append(chunks, chunk), chunk.Previous
		if chunk.Index <= from {
			break
		}
	}
	return chunks, nil
}

// open decrypts and decodes a chunk. The caller does not hold the lock.
func (r *reader) open(chunk *outcome.Entry) ([]journal.Entry, error) {
	plain, decrypted := r.svc.engine.Keys.Decrypt(chunk.Value)
	if !decrypted && encryption.IsEnvelope(plain) {
		return nil, r.svc.engine.KeyRefusal("the journal of a job")
	}
	return journal.Decode(plain, chunk.Index)
}
