package fuzz

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"queend"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func (r *jobRun) newJob() *modelJob {
	j := &modelJob{
		id:      fmt.Sprintf("%08x", r.Uint32()),
		pool:    pick(r.Rand, state.DefaultPartition, state.DefaultPartition, state.DefaultPartition, "acme/~"),
		matches: !r.oneIn(3), cancels: map[string]int64{},
	}
	if r.priorities {
		j.priority = int32(r.number(0, 0, 0, 3, 9))
	}
	if r.lifetimes && r.oneIn(3) {
		j.ttl = r.number(1, 10, 100)
	}
	if r.reuses && r.oneIn(6) {
		j.pool = "beta/~"
	}
	r.serials++
	j.serial = r.serials
	return j
}

func (r *jobRun) itemOf(j *modelJob) produce.PushItem {
	item := produce.PushItem{Queue: jobQueue, Partition: j.pool, TxnID: []byte(j.id), Payload: j.payload()}
	item.Replace, item.Options.Priority, item.Options.TTLSeconds = j.replaces, j.priority, int32(j.ttl)
	if j.due != 0 {
		item.Delay = &produce.Delay{Micros: j.due - r.now}
	}
	r.log("push %s to %s: %+v, %s, replace %t, delay %v",
		j.id, j.pool, item.Options, item.Payload, j.replaces, item.Delay)
	return item
}

func (j *modelJob) payload() []byte {
	return fmt.Appendf(nil, `{"matches":%t,"serial":%d}`, j.matches, j.serial)
}

// store adds a job to the model, at the end of the partition that the broker has named, if any.
func (r *jobRun) store(j *modelJob, partition string) {
	j.partition, j.pushed, j.expires = cmp.Or(partition, j.pool), r.now, math.MaxInt64
	j.offset = r.endOf(j.partition)
	if j.ttl != 0 {
		j.expires = r.now + j.ttl*second
	}
	r.log("  stored %v", j)
	r.add(j)
}

func (m *jobModel) endOf(partition string) queend.Offset {
	return queend.Offset(len(those(m.jobs, func(j *modelJob) bool { return j.partition == partition })))
}

// home is the partition that P1 gives a job.
func (j *modelJob) home() string {
	if j.priority == 0 {
		return j.pool
	}
	return fmt.Sprint(strings.Replace(j.pool, state.DefaultPartition, "~", 1), "p", j.priority)
}

// push pushes some jobs. A few have the id of an earlier one, in any pool and with any priority (P6).
func (r *jobRun) push() {
	var jobs []*modelJob
	var items []produce.PushItem
	for range r.number(1, 2, 4, 12) {
		j := r.newJob()
		earlier := those(slices.Concat(r.jobs, jobs), func(j *modelJob) bool {
			return !strings.HasPrefix(j.id, "dlq:")
		})
		if r.reuses {
			r.reuse(j, jobs)
		} else if len(earlier) > 0 && !r.ordered && r.oneIn(8) {
			j.id = pick(r.Rand, earlier...).id
		}
		jobs, items = append(jobs, j), append(items, r.itemOf(j))
	}
	results, err := r.h.b.Producer.Push(r.h.ctx, nil, state.DefaultTenant, nil, items)
	r.must(err)
	for i, j := range jobs {
		got := results[i]
		want := r.accept(j, got.Status == produce.PushDuplicate, got.ID, got.Partition)
		r.require(got.Status == want, "J11: job %d gets %+v, want %v", j.serial, got, want)
		if want == produce.PushQueued {
			r.require(got.Offset == j.offset, "%v gets %+v", j, got)
			r.require(r.ordered || j.partition == j.home(), "P1: %v belongs in %s", j, j.home())
		}
	}
}

// replay makes a new job of a dead letter, for all groups or for its own.
func (r *jobRun) replay() {
	if len(r.letters) == 0 {
		return
	}
	i := r.IntN(len(r.letters))
	l := r.letters[i]
	if r.isContested(l.firstJob().name()) {
		return
	}
	// The group's filter could refuse it otherwise (G5).
	to := deadletter.ReplayTarget{OnlyGroup: r.oneIn(2) || !l.matches}
	r.log("replay %v, only to %s: %t", l.modelJob, l.group.name, to.OnlyGroup)
	got, err := r.h.b.DeadLetters.ReplayByID(r.h.ctx, state.DefaultTenant, l.letterID, to, nil)
	r.must(err)
	r.require(got.Duplicate == r.isTaken(l), "J11: the replay gets %+v", got)
	if got.Duplicate {
		return
	}
	j := r.noteReplay(i, to.OnlyGroup, string(got.Push.TxnID), got.Partition)
	r.require(got.Push.Offset == j.offset, "the replay gets %+v", got)
}

// firstJob returns the job that a dead letter is for its group, to which the replay of another group is a new one (J7).
func (l *jobLetter) firstJob() *modelJob {
	if l.life.first == nil {
		return l.modelJob
	}
	return l.root()
}

// isTaken reports whether another job has the id of a dead letter, and is unfinished (J11).
func (m *jobModel) isTaken(l *jobLetter) bool {
	isOther := func(t *task) bool { return t.root() != l.firstJob() }
	n := l.firstJob().name()
	return len(withName(m.scheduled, n)) > 0 || slices.ContainsFunc(m.unfinished(n), isOther)
}

// noteReplay replaces the i-th dead letter with a new job.
func (r *jobRun) noteReplay(i int, onlyGroup bool, id, partition string) *modelJob {
	l := r.letters[i]
	j := &modelJob{
		id: id, pool: l.pool, priority: l.priority, matches: l.matches, serial: l.serial, first: l.firstJob(),
		cancels: map[string]int64{},
	}
	j.first.replayedAt = r.now
	if onlyGroup {
		j.only = l.group
	}
	r.store(j, partition)
	l.life.link(l.group.taskOf(j).life, r.now)
	r.letters = slices.Delete(r.letters, i, i+1)
	return j
}
