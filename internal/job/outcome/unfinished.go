package outcome

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Stage is how far a message has come in all active groups together (J11).
type Stage uint8

// The stages. The highest of any group counts.
const (
	Over    Stage = iota
	Pending       // it will be delivered
	Running
)

// StageOf returns the stage of the message at an address, which need not exist.
func (r *Reader) StageOf(at state.Address) Stage { return r.versionOf(Job{At: at}).Stage }

// Version is a message that a push with replace meets.
type Version struct {
	Job
	Stage     Stage
	IsExpired bool // it is Over, but a group has yet to pass it
}

func (r *Reader) versionOf(job Job) Version {
	v := Version{Job: job, Stage: r.stageWithoutExpiry(job.At)}
	if v.Stage == Pending && r.HasExpired(job.At) {
		v.Stage, v.IsExpired = Over, true
	}
	return v
}

func (r *Reader) stageWithoutExpiry(at state.Address) (stage Stage) {
	p, off := r.State.Partitions.Peek(at.Partition), at.Offset
	if p == nil || off < p.Start || off >= p.End {
		return Over
	}
	if !p.Queue.HasActiveGroup() && !r.State.IsCancelled(p, AllGroups(p.Queue), off) {
		stage = Pending
	}
	for g := range p.Queue.ActiveGroups {
		pos, exact := delivery.PositionOf(r.Lookup, g, p)
		switch {
		case !r.Needs(exact) || !pos.IsPending(g, p, off):
		case new(pos.Standing(p, off)).Leased(r.Now):
			return Running
		case !r.State.IsCancelled(p, g, off):
			stage = Pending
		}
	}
	return stage
}

// HasExpired reports whether a retained message has outlived its time to live.
func (r *Reader) HasExpired(at state.Address) bool {
	p := r.State.Partitions.Peek(at.Partition)
	if p == nil || !p.ExpiresFrom(at.Offset) {
		return false
	}
	m, found, ready := r.Messages.Get(p, at.Offset)
	return r.Needs(ready) && found && state.Expiry(&m) <= r.Now
}

// Unfinished is a message that a group has yet to pass. The zero value stands for none.
type Unfinished struct {
	Job
	Stage     Stage
	MessageID queend.ID // zero for a replay
}

// FindUnfinished searches the messages before end for an id. It leaves out the runs in which none is pending, so one
// job that is retried for days does not make it search all that were pushed since.
// If all that it meets are Over, it returns the last of those.
func (r *Reader) FindUnfinished(p *state.Partition, id []byte, end queend.Offset) (found Unfinished) {
	for from := r.NextPending(p, p.LocalIDs()); from < end; from = r.NextPending(p, from) {
		last := min(end-1, lastOfRun(p, from))
		m, ready := r.Lookup.FindLast(p, id, r.Now, from, last)
		if r.Needs(ready) && m.Found {
			job := JobAt(p, m.Offset, id)
			found = Unfinished{job, r.StageOf(job.At), m.ID}
			if found.Stage != Over {
				return found
			}
		}
		from = last + 1
	}
	return found
}

// lastOfRun returns the last offset of the stored run or the tail that has a message.
func lastOfRun(p *state.Partition, off queend.Offset) queend.Offset {
	if p.InTail(off) {
		return p.End - 1
	}
	return p.Runs()[p.Runs().At(off)].Last
}

// Versions searches like FindUnfinished, but goes on to find every message with the id that a group has yet to pass.
// Some of its results are passed.
func (r *Reader) Versions(p *state.Partition, id []byte) (all []Version) {
	for from := r.NextPending(p, p.LocalIDs()); from < p.End; from = r.NextPending(p, from) {
		last := lastOfRun(p, from)
		all, from = r.appendVersions(all, p, id, from, last), last+1
	}
	return all
}

// appendVersions is Versions for [from, last], the newest first. An id may have very many messages, so it stops at one
// that was replaced: that push has dealt with those before it.
func (r *Reader) appendVersions(all []Version, p *state.Partition, id []byte, from, last queend.Offset) []Version {
	for range 2 { // usually there is only the present version, and perhaps the one that it has replaced
		newest, ready := r.Lookup.FindLast(p, id, r.Now, from, last)
		if !r.Needs(ready) || !newest.Found {
			return all
		}
		all, last = append(all, r.versionOf(JobAt(p, newest.Offset, id))), newest.Offset-1
		if r.wasReplaced(p, newest.Offset) {
			return all
		}
	}
	older, ready := r.Lookup.FindAll(p, id, from, last)
	if !r.Needs(ready) {
		return all
	}
	for _, m := range slices.Backward(older) {
		if r.NextPending(p, m.Offset) != m.Offset {
			continue
		}
		all = append(all, r.versionOf(JobAt(p, m.Offset, id)))
		if r.wasReplaced(p, m.Offset) {
			break
		}
	}
	return all
}

func (r *Reader) wasReplaced(p *state.Partition, off queend.Offset) bool {
	cancel, _ := r.State.CancelOf(p, AllGroups(p.Queue), off)
	return cancel.Value == Replaced || r.State.HasReplacement(p, off)
}

// NextPending returns the first message from an offset on that an active group has yet to pass, or the end.
func (r *Reader) NextPending(p *state.Partition, from queend.Offset) queend.Offset {
	from = max(from, p.Start)
	if !p.Queue.HasActiveGroup() {
		return from
	}
	next := p.End
	for g := range p.Queue.ActiveGroups {
		pos, exact := delivery.PositionOf(r.Lookup, g, p)
		r.Needs(exact)
		first, _ := pos.NextPending(g, p, from)
		next = min(next, first)
	}
	return next
}

// LinkPartitions returns the partitions with the links of a queue's replays.
func LinkPartitions(s *state.State, q *state.Queue) (all []*state.Partition) {
	hidden := s.OutcomeQueueOf(q)
	if hidden == nil {
		return nil
	}
	add := func(group string) {
		if p := s.Partition(hidden, state.OutcomePartitionName(state.LinkContent, group)); p != nil && !p.Empty() {
			all = append(all, p)
		}
	}
	add("")
	for g := range q.AllGroups {
		add(g.Name)
	}
	return all
}

// FindReplay returns the last replay of a job with an id, if that is unfinished, and reports whether there is any.
func (r *Reader) FindReplay(links []*state.Partition, home string, id []byte) (replay Unfinished, exists bool) {
	for _, p := range links {
		link := r.last(p, idKey(home, id), 0, func(*Entry) bool { return true })
		if link.Kind == 0 {
			continue
		}
		exists = true
		if stage := r.StageOf(link.To.At); stage > replay.Stage {
			replay = Unfinished{Job: link.To, Stage: stage}
		}
	}
	return replay, exists
}

// ReplaysOfID returns the replays of all jobs with an id. They may repeat.
func (r *Reader) ReplaysOfID(links []*state.Partition, home string, id []byte) (all []Version) {
	for _, p := range links {
		for link := range r.each(p, idKey(home, id), 0) {
			all = append(all, r.versionOf(link.To))
		}
	}
	return all
}

// HasRivalReplay reports whether another job with the id of a first one has an unfinished replay, in any group. own
// is the latest message of the first. The dead letters of timers all begin Nowhere, so only that tells them apart.
func (r *Reader) HasRivalReplay(q *state.Queue, own, first Job) bool {
	for _, p := range LinkPartitions(r.State, q) {
		for link := range r.each(p, idKey(first.Home, first.ID), 0) {
			isOtherTimer := first.At == Nowhere && link.To.At != own.At
			isOther := link.At != first.At || isOtherTimer
			if isOther && r.StageOf(link.To.At) != Over && !r.areCopies(q, link.Job, first) {
				return true
			}
		}
	}
	return false
}

// areCopies reports whether one of two messages was restored from the other.
func (r *Reader) areCopies(q *state.Queue, a, b Job) bool {
	return slices.ContainsFunc(r.Originals(q, a), b.IsAt) || slices.ContainsFunc(r.Originals(q, b), a.IsAt)
}

// MaxTimers bounds the timers with one id that Scheduled returns.
const MaxTimers = 64

// Scheduled returns the timers that will push a job, the next one first. The home "" stands for all. unhashed has the
// keys of further candidates.
func (r *Reader) Scheduled(q state.QueueKey, home string, id []byte, unhashed ...string) (all []state.ScheduledJob) {
	left := MaxTimers
	add := func(t state.Timer) bool {
		if r.State.HasEndedWithQueue(&t) {
			return true
		}
		job, found := r.LoadTimer(t)
		inHome := home == "" || state.JobHome(job.Message.Partition) == home
		isKnown := slices.ContainsFunc(all, func(other state.ScheduledJob) bool { return other.Name == t.Name })
		if found && inHome && !isKnown && bytes.Equal(job.JobID(), id) {
			all = append(all, job)
		}
		left--
		return left > 0
	}
	r.State.TimersOfJob(q, id, home)(add)
	if slot := len(id) - len(queend.SlotLayout); slot > 0 && id[slot] == queend.SlotLayout[0] {
		r.State.TimersOfJob(q, id[:slot], home)(add)
	}
	for _, key := range unhashed {
		if t, pending := r.State.Timers.Get(state.Key{Tenant: q.Tenant, Space: q.Name, Name: key}); pending {
			add(t)
		}
	}
	offset := r.State.Clock.Offset()
	slices.SortStableFunc(all, func(a, b state.ScheduledJob) int {
		return cmp.Compare(a.FiresAt(offset), b.FiresAt(offset))
	})
	return all
}

// CheckOnce refuses to change one firing of a recurring timer.
func CheckOnce(t *state.ScheduledJob) error {
	if t.Message.Cron == "" {
		return nil
	}
	const text = "the job is the next one of the recurring timer %.200q; cancel or fire that timer instead"
	return engine.Refuse(engine.CodeConflict, fmt.Sprintf(text, t.Name))
}

// LoadTimer reads the body of a timer.
func (r *Reader) LoadTimer(t state.Timer) (job state.ScheduledJob, found bool) {
	p := r.State.Partitions.Get(t.Body.Partition)
	if p == nil {
		return job, false
	}
	m, found, ready := r.Messages.Get(p, t.Body.Offset)
	if !r.Needs(ready) || !found {
		return job, false
	}
	body, err := state.DecodeTimerBody(&m)
	return state.ScheduledJob{Timer: t, Message: body}, err == nil // a listing of timers reports the damage
}
