package state

import (
	"cmp"
	"encoding/binary"
	"strings"

	"queend"
	"queend/internal/disk/codec"
)

// The outcomes of a queue's jobs are messages of a hidden queue (see package outcome). That has the
// name of HistoryQueue, which every release hides and trims, so it needs no new data format. Its tenant is made from
// the number of the user's queue. Its outcome partitions are named "<content>/<group>".

// outcomeMark begins that tenant.
const outcomeMark = "\x00outcome"

// LinkContent is the content of the outcome partitions that retention leaves to package job, because a replayed job
// needs its link for as long as it takes.
const LinkContent = "replayed"

// JournalContent begins the names of those with the journals of runs, which retention leaves to package job too.
const JournalContent = "journal-"

// OutcomeQueueKey returns the key of the hidden queue with the outcomes of a queue.
func OutcomeQueueKey(owner queend.QueueID) QueueKey {
	key := QueueKey{Name: HistoryQueue}
	binary.BigEndian.PutUint64(key.Tenant[copy(key.Tenant[:], outcomeMark):], uint64(owner))
	return key
}

// OutcomeQueueOf returns that queue, or nil.
func (s *State) OutcomeQueueOf(owner *Queue) *Queue { return s.Names[OutcomeQueueKey(owner.ID)] }

// OutcomeOwner returns the number of the queue whose outcomes this one holds, or 0.
func (q *Queue) OutcomeOwner() queend.QueueID {
	if string(q.Tenant[:len(outcomeMark)]) != outcomeMark || q.Name != HistoryQueue {
		return 0
	}
	return queend.QueueID(binary.BigEndian.Uint64(q.Tenant[len(outcomeMark):]))
}

// OutcomePartitionName returns the name of an outcome partition. The group is "" for outcomes that concern all groups.
func OutcomePartitionName(content, group string) string { return content + "/" + group }

// SplitOutcomePartitionName is the inverse of OutcomePartitionName.
func SplitOutcomePartitionName(name string) (content, group string) {
	content, group, _ = strings.Cut(name, "/")
	return content, group
}

// HoldsLinks reports whether the partition is a LinkContent.
func (p *Partition) HoldsLinks() bool {
	return p.Queue.OutcomeOwner() != 0 && strings.HasPrefix(p.Name, LinkContent+"/")
}

// HoldsJournals reports whether the partition is a JournalContent.
func (p *Partition) HoldsJournals() bool {
	return p.Queue.OutcomeOwner() != 0 && strings.HasPrefix(p.Name, JournalContent)
}

// NeedsOutcomePartition reports whether the partition is an outcome partition of an existing group. That must stay even
// if it is empty, because it shows that outcomes have been removed.
func (s *State) NeedsOutcomePartition(p *Partition) bool {
	owner := s.Queues[p.Queue.OutcomeOwner()]
	if owner == nil {
		return false
	}
	_, group := SplitOutcomePartitionName(p.Name)
	return group == "" || owner.Groups[group] != nil
}

// EndsRecorded sets State.EndsSince. The first record of format 7 has it.
type EndsRecorded struct {
	Since int64 `dump:"since"`
}

func (v *EndsRecorded) encode(e *codec.Encoder) { e.Byte(kindEndsRecorded); e.Int(v.Since) }
func (v *EndsRecorded) decode(d *codec.Decoder) { v.Since = d.Int() }
func (v *EndsRecorded) apply(s *State, _ int64) { s.EndsSince = v.Since }

// OutcomeSlots say where a record's next outcomes of one queue go, as TimerSlots do for timers.
type OutcomeSlots struct {
	Queue queend.QueueID
	Next  map[string]*Address // by the name of the outcome partition
}

// ResultRetention returns how long the outcomes of jobs are kept, in microseconds (J5).
func (o *Options) ResultRetention() int64 { return cmp.Or(o.ResultRetentionSeconds*Second, Day) }

// HasUniqueJobs reports whether an id names at most one unfinished job of its pool or partition (J11).
func (o *Options) HasUniqueJobs() bool { return o.Parallel && o.DedupWindowSeconds > 0 }

// JobHome returns the name under which the jobs of a partition are known: that of its pool, or else its own.
func JobHome(partition string) string {
	if pool, is := JobPool(partition); is {
		return PlainName(pool)
	}
	return partition
}
