package consume

import (
	"bytes"
	"cmp"
	"context"

	"queend/internal/membudget"
	"queend/internal/store"
	"queend/segment"
)

// popMemory is the part of a pop that charges its messages to the memory budget. A pop has the memory for its response
// before it claims, so a refusal changes nothing. When memory is short it takes a smaller batch, and it waits only for
// that of its first message.
type popMemory struct {
	pop *popPlan
	svc *Service

	meter   store.Meter
	lack    memoryLack
	awaited awaitedJobs
}

func meterOf(ctx context.Context, req *PopRequest) store.Meter {
	m := store.Meter{Share: membudget.From(ctx), Copies: 2, Partial: true}
	if req.Receive != nil {
		m.Copies = 6 // its response escapes the payloads
	}
	return m
}

// restart begins the charges of a new set of candidates.
func (mem *popMemory) restart() { mem.meter.Share.Restart() }

// release returns all memory, because the pop is about to wait or has ended.
func (mem *popMemory) release() { mem.meter.Share.Release() }

// memoryLack names the first candidate for whose first message an attempt has had no memory, and what that costs.
type memoryLack struct {
	candidate *candidate
	bytes     int64
}

func (mem *popMemory) isLacking() bool { return mem.lack.candidate != nil }

func (mem *popMemory) forgetLack() { mem.lack = memoryLack{} }

// afford cuts the messages of a candidate to those that there is memory for, and reports whether any is left.
func (mem *popMemory) afford(c *candidate) bool {
	if c.read.loaded != nil { // a view has charged for what it has read
		return true
	}
	if c.jobs != nil { // what was read ahead belongs to the cache now
		mem.meter.Share.Secure(0) // so that no other request gets the memory of the jobs that it is about to deliver
		mem.meter.Share.Add(-c.jobs.charged)
		c.jobs.charged = 0
	}
	all := c.msgs
	c.msgs = membudget.Afford(mem.meter.Share, all, mem.meter.Cost)
	if len(c.msgs) == 0 {
		mem.lack, c.noRoom = cmp.Or(mem.lack, memoryLack{c, mem.meter.Cost(all[:1])}), true
	}
	return len(c.msgs) > 0
}

// awaitedJobs is the part that one pop has in Service.jobsAwaitingMemory.
type awaitedJobs struct {
	key   cursorKey
	count int
}

// countAwaitedJobs notes the jobs that the pop will take once it has memory, so that no other pop waits for them too.
func (mem *popMemory) countAwaitedJobs(c *candidate) {
	mem.awaited = awaitedJobs{cursorKey{c.partition.ID, c.group.ID}, c.max}
	mem.svc.jobsAwaitingMemory[mem.awaited.key] += c.max
}

func (mem *popMemory) forgetAwaitedJobs() {
	if mem.awaited.count == 0 {
		return
	}
	all := mem.svc.jobsAwaitingMemory
	all[mem.awaited.key] -= mem.awaited.count
	if all[mem.awaited.key] == 0 {
		delete(all, mem.awaited.key)
	}
	mem.awaited = awaitedJobs{}
}

// await waits for what the last attempt has lacked. The caller does not hold the lock.
func (mem *popMemory) await() error {
	if !mem.isLacking() {
		return nil
	}
	lacks := mem.lack.bytes
	mem.forgetLack()
	mem.restart()
	return mem.meter.Share.Wait(lacks)
}

// furtherRead is the memory that must be available for a pop with messages to read more.
const furtherRead = 256 << 10

func (mem *popMemory) mayReadFurther() bool { return mem.meter.Share.Secure(furtherRead) }

// keepOnly returns the memory of messages that a filter has examined, if few of them have matched. Those are copied,
// because they would keep the memory of their neighbours. It returns the messages that stay charged.
func (mem *popMemory) keepOnly(matches, examined []segment.Message) []segment.Message {
	if 2*len(matches) >= len(examined) {
		return examined
	}
	for i := range matches {
		m := &matches[i]
		m.Payload, m.TxnID = bytes.Clone(m.Payload), bytes.Clone(m.TxnID)
		m.Headers, m.Producer = bytes.Clone(m.Headers), bytes.Clone(m.Producer)
	}
	mem.meter.Share.Add(mem.meter.Cost(matches) - mem.meter.Cost(examined))
	clear(examined)
	return matches
}
