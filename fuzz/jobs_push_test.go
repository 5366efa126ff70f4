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
		id:     fmt.Sprintf("%08x", r.Uint32()),
		pool:   pick(r.Rand, state.DefaultPartition, state.DefaultPartition, state.DefaultPartition, "acme/~"),
		pushed: r.now, expires: math.MaxInt64, matches: !r.oneIn(3), cancels: map[string]int64{},
	}
	if r.priorities {
		j.priority = int32(r.number(0, 0, 0, 3, 9))
	}
	if r.lifetimes && r.oneIn(3) {
		j.expires = r.now + r.number(1, 10, 100)*second
	}
	return j
}

func (r *jobRun) itemOf(j *modelJob) produce.PushItem {
	item := produce.PushItem{
		Queue: jobQueue, Partition: j.pool, TxnID: []byte(j.id), Payload: fmt.Appendf(nil, `{"matches":%t}`, j.matches),
	}
	item.Options.Priority = j.priority
	if j.expires != math.MaxInt64 {
		item.Options.TTLSeconds = int32((j.expires - r.now) / second)
	}
	r.log("push %s to %s: %+v, %s", j.id, j.pool, item.Options, item.Payload)
	return item
}

// store adds a job to the model, at the end of the partition that the broker has named, if any.
func (r *jobRun) store(j *modelJob, partition string) {
	j.partition = cmp.Or(partition, j.pool)
	j.offset = queend.Offset(len(those(r.jobs, func(other *modelJob) bool { return other.partition == j.partition })))
	r.log("  stored %v", j)
	r.add(j)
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
		if len(earlier) > 0 && !r.ordered && r.oneIn(8) {
			j.id = pick(r.Rand, earlier...).id
		}
		jobs, items = append(jobs, j), append(items, r.itemOf(j))
	}
	results, err := r.h.b.Producer.Push(r.h.ctx, nil, state.DefaultTenant, nil, items)
	r.must(err)
	for i, j := range jobs {
		got := results[i]
		if slices.ContainsFunc(r.jobs, func(other *modelJob) bool { return other.id == j.id && other.pool == j.pool }) {
			r.require(got.Status == produce.PushDuplicate, "P6: the duplicate %s gets %+v", j.id, got)
			continue
		}
		r.store(j, got.Partition)
		r.require(got.Status == produce.PushQueued && got.Offset == j.offset, "%v gets %+v", j, got)
		r.require(r.ordered || j.partition == j.home(), "P1: %v belongs in %s", j, j.home())
	}
}

// replay makes a new job of a dead letter, for all groups or for its own.
func (r *jobRun) replay() {
	if len(r.letters) == 0 {
		return
	}
	i := r.IntN(len(r.letters))
	l := r.letters[i]
	// The group's filter could refuse it otherwise (G5).
	to := deadletter.ReplayTarget{OnlyGroup: r.oneIn(2) || !l.matches}
	r.log("replay %v, only to %s: %t", l.modelJob, l.group.name, to.OnlyGroup)
	got, err := r.h.b.DeadLetters.ReplayByID(r.h.ctx, state.DefaultTenant, l.letterID, to, nil)
	r.must(err)
	j := r.noteReplay(i, to.OnlyGroup, string(got.Push.TxnID), got.Partition)
	r.require(!got.Duplicate && got.Push.Offset == j.offset, "the replay gets %+v", got)
}

// noteReplay replaces the i-th dead letter with a new job.
func (r *jobRun) noteReplay(i int, onlyGroup bool, id, partition string) *modelJob {
	l := r.letters[i]
	j := &modelJob{
		id: id, pool: l.pool, priority: l.priority, pushed: r.now, expires: math.MaxInt64, matches: l.matches,
		cancels: map[string]int64{},
	}
	if onlyGroup {
		j.only = l.group
	}
	r.store(j, partition)
	l.life.link(l.group.taskOf(j).life, r.now)
	r.letters = slices.Delete(r.letters, i, i+1)
	return j
}
