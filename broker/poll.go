package broker

import "sync/atomic"

// Poll is a pop that turns carry out. It may take several: it waits for messages, or
// for what is read from the disk, between them.
type Poll struct {
	p      *popPlan
	onWake func()
	disk   atomic.Uint32 // diskIdle ...
	err    error         // of the last reading
}

// read reads what the last look asked for.
func (q *Poll) read() {
	q.err = q.p.read()
	if q.disk.CompareAndSwap(diskReads, diskIdle) {
		q.onWake()
		return
	}
	q.end()
}

// Leave ends a poll that is not done: its client has gone. A wake that it did not use
// goes on.
func (q *Poll) Leave() {
	if !q.disk.CompareAndSwap(diskReads, diskLeft) {
		q.end()
	}
}

// Empty returns the result of a poll that was left: no messages.
func (q *Poll) Empty() *PopResult {
	r := &q.p.result
	return &PopResult{Group: r.Group, Empty: r.Empty, Conflation: r.Conflation, Conflict: r.Conflict}
}

func (q *Poll) end() {
	q.p.b.locked(q.p.finish)
	q.p.lookup.release()
}

// What the goroutine that reads for a poll is up to.
const (
	diskIdle uint32 = iota // there is none
	diskReads
	diskLeft // it reads, and nobody waits for it any more
)

// needsItsConsumer reports whether a message of the lane may have to wait until the
// consumer that has acked asks again.
func (l groupPartition) needsItsConsumer() bool {
	cur := l.partition.cursors.find(l.group.id)
	return cur == nil || cur.committed+1 < l.partition.end || l.group.waiterFor(l.partition) == nil
}
