package state

import (
	"cmp"
	"encoding/binary"
	"strings"

	"queend"
)

// The results and unusual outcomes of a queue's jobs are messages of a hidden queue (see package outcome). That has the
// name of HistoryQueue, which every release hides and trims, so it needs no new data format. Its tenant is made from
// the number of the user's queue. Its partitions are called shelves, and are named "<content>/<group>".

// shelvesMark begins that tenant.
const shelvesMark = "\x00outcome"

// LinkShelf is the content of the shelves that retention leaves to package job, because a replayed job needs its link
// for as long as it takes.
const LinkShelf = "replayed"

// ShelvesKey returns the key of the hidden queue with the outcomes of a queue.
func ShelvesKey(owner queend.QueueID) QueueKey {
	key := QueueKey{Name: HistoryQueue}
	binary.BigEndian.PutUint64(key.Tenant[copy(key.Tenant[:], shelvesMark):], uint64(owner))
	return key
}

// ShelvesOf returns that queue, or nil.
func (s *State) ShelvesOf(owner *Queue) *Queue { return s.Names[ShelvesKey(owner.ID)] }

// ShelvesOwner returns the number of the queue whose outcomes this one holds, or 0.
func (q *Queue) ShelvesOwner() queend.QueueID {
	if string(q.Tenant[:len(shelvesMark)]) != shelvesMark || q.Name != HistoryQueue {
		return 0
	}
	return queend.QueueID(binary.BigEndian.Uint64(q.Tenant[len(shelvesMark):]))
}

// ShelfName returns the name of a shelf. The group is "" for outcomes that concern all groups.
func ShelfName(content, group string) string { return content + "/" + group }

// SplitShelfName is the inverse of ShelfName.
func SplitShelfName(name string) (content, group string) {
	content, group, _ = strings.Cut(name, "/")
	return content, group
}

// HoldsLinks reports whether the partition is a LinkShelf.
func (p *Partition) HoldsLinks() bool {
	return p.Queue.ShelvesOwner() != 0 && strings.HasPrefix(p.Name, LinkShelf+"/")
}

// NeedsShelf reports whether the partition is a shelf of an existing group. That must stay even if it is empty, because
// it shows that outcomes have been removed.
func (s *State) NeedsShelf(p *Partition) bool {
	owner := s.Queues[p.Queue.ShelvesOwner()]
	if owner == nil {
		return false
	}
	_, group := SplitShelfName(p.Name)
	return group == "" || owner.Groups[group] != nil
}

// ShelfSlots say where a record's next outcomes of one queue go, as TimerSlots do for timers.
type ShelfSlots struct {
	Queue queend.QueueID
	Next  map[string]*Address // by the name of the shelf
}

// ResultRetention returns how long the outcomes of jobs are kept, in microseconds (J5).
func (o *Options) ResultRetention() int64 { return cmp.Or(o.ResultRetentionSeconds*Second, Day) }

// JobHome returns the name under which the jobs of a partition are known: that of its pool, or else its own.
func JobHome(partition string) string {
	if pool, is := JobPool(partition); is {
		return PlainName(pool)
	}
	return partition
}
