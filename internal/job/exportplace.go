package job

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// An import finds a job by the offset of its message. Among the jobs that have had one id and have no message, one is
// known by that id alone, and each other by a serial too.

// maxSerial keeps a serial exact for readers of JSON that use floats.
const maxSerial = 1 << 53

// hasMessage reports whether the message of a job or its restored copy is retained.
func (r *reader) hasMessage(job outcome.Job) bool {
	at := r.restoredCopy(job).At
	return retains(r.State.Partitions.Peek(at.Partition), at.Offset)
}

// placeOf returns the place of a job in a record about one group, or about all if that is "".
func (r *reader) placeOf(group string, job outcome.Job) Place {
	job = r.restoredCopy(job)
	if p := r.State.Partitions.Peek(job.At.Partition); retains(p, job.At.Offset) {
		return Place{Ref: Ref{p.Name, job.ID}, Offset: job.At.Offset}
	}
	place := Place{Ref: Ref{job.Home, job.ID}, Offset: queend.NoOffset}
	if owner := r.ownerOfID(job); job.At != owner.known {
		hash := xxhash.Sum64(fmt.Appendf(nil, "%d %d %q %q", job.At.Partition, job.At.Offset, job.Home, job.ID))
		ofLetter := cmp.Or(owner.serials[jobInGroup{job.At, group}], owner.serials[jobInGroup{at: job.At}])
		place.Serial = cmp.Or(job.Serial(), ofLetter, 1+int64(hash%maxSerial))
	}
	return place
}

// serialOf returns the serial that links a job to its dead letter, whose own id an import keeps.
func serialOf(letter *state.DeadLetter) int64 { return 1 + int64(xxhash.Sum64(letter.ID[:])%maxSerial) }

type idInHome struct{ home, id string }

type jobInGroup struct {
	at    state.Address
	group string
}

// idOwner says to which of its jobs an id belongs.
type idOwner struct {
	name  outcome.Entry
	known state.Address // see knownByID

	// serials has the jobs with a dead letter and no message. A group has the serial of its own dead letter, and ""
	// that of the last in any group.
	serials map[jobInGroup]int64
}

// ownerOfID keeps its answer for one hold of the lock. An export asks for each job with an id, and the search takes
// longer the more there are.
func (r *reader) ownerOfID(job outcome.Job) idOwner {
	key := idInHome{job.Home, string(job.ID)}
	owner, found := r.owners[key]
	if !found {
		owner.name, owner.serials = r.Name(r.queue, job.Home, job.ID), map[jobInGroup]int64{}
		owner.known = r.knownByID(job, &owner)
	}
	if owner.name.Kind != 0 && r.Ready { // without a name, the answer depends on the job
		r.owners[key] = owner
	}
	return owner
}

// knownByID returns the address of the job that needs no serial, among those with the id of one. A dead letter whose
// message is removed has only the id, so its job comes before the last to take that id. It also fills owner.serials.
func (r *reader) knownByID(job outcome.Job, owner *idOwner) state.Address {
	var dead []state.Address
	for _, p := range r.homes(job.Home, job.ID) {
		letters, ready := r.Lookup.DeadLetters(p, job.ID)
		r.Needs(ready)
		for _, letter := range letters {
			one := outcome.JobAt(p, letter.Offset, job.ID)
			if r.hasMessage(one) {
				continue
			}
			dead = append(dead, one.At)
			if g := r.queue.Groups[letter.Group]; g == nil || r.isLetterOf(g, p, letter, one) { // or it has a serial
				owner.serials[jobInGroup{one.At, letter.Group}] = serialOf(letter)
				owner.serials[jobInGroup{at: one.At}] = serialOf(letter)
			}
		}
	}
	if named := r.namedBy(job, &owner.name); len(dead) == 0 || slices.Contains(dead, named) {
		return named
	}
	return dead[len(dead)-1]
}

// namedBy returns the address to which the id of a job leads, whatever the group.
func (r *reader) namedBy(job outcome.Job, name *outcome.Entry) state.Address {
	if name.Kind != 0 {
		return name.At
	}
	if last := r.lastMessage(job); last.pushed != 0 { // format 6 has no names
		return last.At
	}
	newest := outcome.Entry{Job: job}
	for g := range r.queue.AllGroups { // a link outlasts its name
		if x := r.NewestByID(g, job.Home, job.ID); x.Time > newest.Time {
			newest = x
		}
	}
	return newest.At
}

// lastMessage returns the last message with the id of a job, among those whose ids this node has, or zero.
func (r *reader) lastMessage(job outcome.Job) (last subject) {
	for _, p := range r.homes(job.Home, job.ID) {
		m, ready := r.Lookup.FindLast(p, job.ID, r.Now, p.LocalIDs(), p.End-1)
		if !r.Needs(ready) || !m.Found {
			continue
		}
		if s := r.subjectOf(outcome.JobAt(p, m.Offset, job.ID)); s.pushed > last.pushed {
			last = s
		}
	}
	return last
}

// nameOfLast returns a name for the last job to take the id of an end without a message, unless the export has one or
// that job is known by the id alone. An import would otherwise take the latter for the last.
func (r *reader) nameOfLast(owner *state.Group, end *outcome.Entry) []Record {
	job, id := end.Job, r.ownerOfID(end.Job)
	if recordKinds[id.name.Kind] != "" {
		return nil
	}
	last, homes := r.lastMessage(job), r.homes(job.Home, job.ID)
	for g := range r.queue.AllGroups { // only its own group has the dead letter of a later job
		if at, isLater := r.laterJob(g, homes, job, last.pushed); isLater && at == id.known {
			owner = g
		}
	}
	if at, isLater := r.laterJob(owner, homes, job, last.pushed); isLater {
		job.At = at
	} else if last.pushed != 0 {
		job.At = last.At
	}
	place := r.placeOf("", job)
	if place.Offset == queend.NoOffset && place.Serial == 0 {
		return nil
	}
	return []Record{{Kind: recordKinds[outcome.Renamed], Place: place, Time: cmp.Or(last.pushed, end.Time)}}
}
