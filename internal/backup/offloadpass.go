package backup

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// The time between the passes of a queue is its offloadAfterSeconds, up to longestInterval. Messages collect meanwhile,
// so that objects are large. While the disk is tight it is at most tightInterval.
const (
	longestInterval = 10 * state.Minute
	tightInterval   = 5 * state.Second
)

// surveyRate spaces out the passes of a very large queue, to about this many partitions a second.
const surveyRate = 50_000

// offloads reports whether the messages of a queue are to be offloaded. The caller holds the lock.
func (svc *Offloader) offloads(q *state.Queue) bool {
	return (q.Options.OffloadAfterSeconds > 0 || svc.Eager) && !q.IsInternal()
}

// passAll does the passes that are due.
func (svc *Offloader) passAll(now int64) (failed error) {
	longest := longestInterval
	if svc.engine.Disk.IsTight() {
		longest = tightInterval
	}
	var due []*state.Queue
	var queues int64
	passAt, eligible := map[queend.QueueID]int64{}, int64(0)
	svc.engine.LockedFor(engine.TaskOffload, func() {
		for id, q := range svc.state.Queues {
			if !svc.offloads(q) {
				continue
			}
			queues++
			interval := max(q.Options.OffloadAfterSeconds*state.Second, int64(q.ByName.Len())/surveyRate*state.Second)
			if at, had := svc.passAt[id]; had && now-at < min(interval, longest) {
				passAt[id] = at
			} else {
				due = append(due, q)
			}
		}
	})
	slices.SortFunc(due, state.CompareQueues)
	for _, q := range due {
		var left int64
		var err error
		for _, chosen := range svc.choices(queues) {
			left, err = svc.pass(q, chosen)
			if left > 0 || err != nil {
				break
			}
		}
		if left == 0 && err == nil {
			passAt[q.ID] = now
		}
		eligible, failed = eligible+left, cmp.Or(failed, err)
	}
	svc.passAt = passAt
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.eligible = eligible
	return failed
}

// choices returns what to offload from each of a number of queues, in the order of preference (OS18).
func (svc *Offloader) choices(queues int64) []choice {
	usual := choice{minBytes: minBytes, objects: objectsPerStep}
	if !svc.engine.Disk.IsTight() {
		return []choice{usual}
	}
	// A short run takes as much memory as a long one. Partitions are therefore only as small as the disk demands, and
	// stay if all of them together would not help it.
	reserve := svc.engine.Disk.Reserve()
	small := choice{minBytes: minBytes / 16, minTotal: reserve / 64 / queues, objects: objectsPerStep}
	switch room := svc.engine.Disk.Room(); {
	case room < reserve/2, svc.engine.Replica != nil && svc.engine.Replica.PeerDiskFull.Load():
		small.minBytes = 1
	case room < reserve:
		small.minBytes = minBytes / 256
	}
	return []choice{usual, small, usual.withUnconsumed(), small.withUnconsumed()}
}

// withUnconsumed makes one object at a time, so that this ends when the disk has room.
func (c choice) withUnconsumed() choice {
	c.unconsumed, c.objects = true, 1
	return c
}

// pass offloads some objects of a queue, and returns about how many bytes are still due.
func (svc *Offloader) pass(q *state.Queue, chosen choice) (left int64, err error) {
	due, err := svc.survey(q, chosen)
	if len(due) < maxShares && bytesOf(due) < chosen.minTotal {
		return 0, err
	}
	if len(due) >= maxShares {
		left = 1 // the survey has not seen the rest
	}
	for objects := chosen.objects; err == nil && len(due) > 0 && objects > 0; objects-- {
		rest := slices.Clone(due)
		err = svc.makeObject(q.ID, bytesOf(due), func(w *store.ObjectWriter) (err error) {
			rest, err = svc.fill(w, rest)
			return err
		})
		if err == nil {
			due = rest
		}
	}
	return left + bytesOf(due), err
}

// bytesOf returns at least 1 if there is a share.
func bytesOf(shares []share) (bytes int64) {
	for i := range shares {
		bytes += max(shares[i].bytes, 1)
	}
	return bytes
}

// fill copies shares until the object is full, and returns what is left of them.
func (svc *Offloader) fill(w *store.ObjectWriter, shares []share) (rest []share, err error) {
	lookup := svc.store.NewLocalLookup().For(engine.TaskOffload)
	for len(shares) > 0 && !w.Full() {
		s := &shares[0]
		var p *state.Partition
		var end queend.Offset
		if err := lookup.Plan(func(lookup *store.IDLookup) (ready bool) {
			p = svc.state.Partitions.Get(s.partition)
			if p == nil {
				return true
			}
			end, ready = endOfRun(lookup, p, s)
			return ready
		}); err != nil {
			return nil, err
		}
		if p == nil {
			shares = shares[1:]
			continue
		}
		next, err := w.Add(p, s.from, end)
		if err != nil {
			return nil, err
		}
		if next >= s.end {
			shares = shares[1:]
			continue
		}
		s.bytes, s.from = int64(float64(s.bytes)*float64(s.end-next)/float64(s.end-s.from)), next
	}
	return shares, nil
}

// endOfRun returns where the next run of a share ends. A run spans less than a day, because it expires as a whole (OS27).
func endOfRun(lookup *store.IDLookup, p *state.Partition, s *share) (end queend.Offset, ready bool) {
	from := max(s.from, p.Start)
	if from >= s.end {
		return s.end, true
	}
	earliest, _ := p.TimestampBounds(from)
	if _, latest := p.TimestampBounds(s.end - 1); latest-earliest < state.Day {
		return s.end, true
	}
	first, ready := lookup.TimeAt(p, from)
	if !ready {
		return 0, false
	}
	end, ready = lookup.FirstAt(p, first+state.Day)
	return min(end, s.end), ready
}
