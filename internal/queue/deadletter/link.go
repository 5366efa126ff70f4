package deadletter

import (
	"queend/internal/job/outcome"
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

// noteFiled adds the outcome of a new dead letter, which outlives its removal. It has no error, which an operator who
// deletes the dead letter may want to be rid of.
func (svc *Service) noteFiled(rec *state.Record, group string, p *state.Partition, f *Entry) {
	m, kind := &f.Message, outcome.Filed
	if f.Text == Expired && state.Expiry(m) <= rec.Timestamp {
		kind = outcome.Expired
	}
	if g := ownerOf(p.Queue, group); g != nil {
		outcome.For(svc.engine, rec, g).Add(outcome.Entry{
			Kind: kind, Job: outcome.JobAt(p, m.Offset, m.TxnID),
			Attempts: f.Attempts, Failures: f.Retries, Worker: f.Worker,
		})
	}
}

// findFirst returns the job of the chosen dead letter, and the job that it was before its first replay.
func (r *replay) findFirst(g *state.Group) (own, first outcome.Job, ready bool) {
	own = outcome.JobAt(r.svc.state.Partitions.Get(r.chosen.Partition), r.chosen.Offset, r.out.OriginalTxn)
	if !r.replayedBefore {
		return own, own, true
	}
	entries := outcome.Reader{
		State: r.svc.state, Lookup: r.lookup, Messages: r.links, Now: r.svc.engine.Now(), Ready: true,
	}
	return own, entries.First(g, own), entries.Ready
}

// addLinks adds the links to the message that a record pushes.
func (r *replay) addLinks(rec *state.Record, g *state.Group, own, first, to outcome.Job) {
	from := []outcome.Job{own, to}
	if !first.Is(&own) {
		from = append(from, first)
	}
	links := make([]outcome.Entry, len(from))
	for i, job := range from {
		links[i] = outcome.Entry{Kind: outcome.Replayed, Job: job, First: first, To: to}
	}
	outcome.For(r.svc.engine, rec, g).Add(links...)
}
