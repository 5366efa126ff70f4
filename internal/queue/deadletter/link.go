package deadletter

import (
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// A replayed message has a new transaction id. Links among the outcomes of its group lead to it from the id of its dead
// letter and from its first id, and back from it to the first (J2).

// TimerGroup is the group of the dead letters that timers become.
const TimerGroup = "__timer__"

// ownerOf returns the group whose outcome a dead letter is, or nil if that is not registered.
func ownerOf(q *state.Queue, group string) *state.Group {
	if group == TimerGroup && q.Groups[group] == nil {
		return outcome.AllGroups(q)
	}
	return q.Groups[group]
}

// outcomeOf returns the outcome of a new dead letter, which outlives its removal. It has no error, which an operator
// who deletes the dead letter may want to be rid of.
func outcomeOf(rec *state.Record, p *state.Partition, f *Entry) outcome.Entry {
	m, kind := &f.Message, outcome.Filed
	if f.Text == Expired && state.Expiry(m) <= rec.Timestamp {
		kind = outcome.Expired
	}
	_, origin := header.SplitOrigin(m.Headers)
	return outcome.Entry{
		Kind: kind, Job: outcome.JobAt(p, m.Offset, m.TxnID),
		Started: f.Started, Attempts: f.Attempts, Failures: f.Retries, Worker: f.Worker,
		Reported: outcome.Reported{FirstID: origin.TxnID, Error: f.Text},
	}
}

// FileTimer is File for the message of a timer, which no group has had.
func (svc *Service) FileTimer(rec *state.Record, p *state.Partition, f *Entry) {
	_, end := svc.File(rec, TimerGroup, p, f)
	w := outcome.For(svc.engine, rec, ownerOf(p.Queue, TimerGroup))
	w.Add(end)
	w.Notify(end)
}

// findFirst returns the job of the chosen dead letter, the job that it was before its first replay, and any last link
// from that.
func (r *replay) findFirst(g *state.Group) (own, first outcome.Job, link outcome.Entry, ready bool) {
	own = outcome.JobAt(r.svc.state.Partitions.Get(r.chosen.Partition), r.chosen.Offset, r.out.OriginalTxn)
	if !r.replayedBefore {
		return own, own, link, true
	}
	entries := outcome.Reader{
		State: r.svc.state, Lookup: r.lookup, Messages: r.links, Now: r.svc.engine.Now(), Ready: true,
	}
	first = entries.First(g, own)
	link = entries.Find(g, outcome.Replayed, first, 0)
	return own, first, link, entries.Ready
}

// isTaken reports whether another job of a job queue has the id of a first one, and is unfinished (J11).
func (r *replay) isTaken(q *state.Queue, own, first outcome.Job) (taken, ready bool) {
	if !q.Options.HasUniqueJobs() {
		return false, true
	}
	jobs := outcome.ReaderOf(r.svc.state, r.lookup, r.svc.engine.Now())
	taken = len(jobs.Scheduled(q.QueueKey, first.Home, first.ID)) > 0 || jobs.HasRivalReplay(q, own, first)
	for _, p := range r.svc.producer.Homes(q, first.Home, first.ID) {
		other := jobs.FindUnfinished(p, first.ID, p.End)
		if other.Stage != outcome.Over && other.At != first.At {
			taken = taken || !slices.ContainsFunc(jobs.Originals(q, other.Job), first.IsAt)
		}
	}
	return taken, jobs.Ready
}

// addLinks adds the links to the message that a record pushes. It stores the previous link again, so that this lasts as
// long as the attempts to which it leads (J10).
func (r *replay) addLinks(rec *state.Record, g *state.Group, previous *outcome.Entry, own, first, to outcome.Job) {
	var links []outcome.Entry
	from := []outcome.Job{own, to}
	if !first.Is(&own) {
		from = append(from, first)
		if previous.Kind != 0 {
			links = append(links, *previous)
		}
	}
	for _, job := range from {
		links = append(links, outcome.Entry{Kind: outcome.Replayed, Job: job, First: first, To: to})
	}
	w := outcome.For(r.svc.engine, rec, g)
	w.Add(links...)
	w.Rename(first)
}

// moveRun gives the journal of the dead letter's job to its replay into the same queue (WF8).
func (r *replay) moveRun(rec *state.Record, to outcome.Job) error {
	letter, s := r.chosen, r.svc.state
	run, found := s.RunOfLetter(letter)
	if !found || r.item.Queue != letter.Queue.Name {
		return nil
	}
	if owner := s.OwnerOf(&run); owner != nil && owner.Name != letter.Group {
		return nil
	}
	if r.to.EditRun != nil {
		if err := r.to.EditRun(&run); err != nil {
			return err
		}
	}
	if run.At.Offset != queend.NoOffset {
		outcome.Supersede(s, rec, run.At)
	}
	run.At, run.Home, run.TxnID = to.At, to.Home, string(to.ID)
	if run.Reported { // it is now a job of its own, which no cancel of a former ancestor reaches (WF7)
		run.Parent = state.Parent{}
	}
	run.Cancelled = false
	rec.Add(&state.RunSet{Run: run})
	return nil
}
