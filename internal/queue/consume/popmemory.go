package consume

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"queend/internal/membudget"
	"queend/internal/store"
	"queend/segment"
)

// A pop has the memory for its response before it claims, so a refusal changes nothing. When memory is short it takes a
// smaller batch, and it waits only for that of its first message.

func meterOf(ctx context.Context, req *PopRequest) store.Meter {
	m := store.Meter{Share: membudget.From(ctx), Copies: 2, Partial: true}
	if req.Receive != nil {
		m.Copies = 6 // its response escapes the payloads
	}
	return m
}

// memoryLack names the first candidate for whose first message an attempt has had no memory, and what that costs.
type memoryLack struct {
	candidate *candidate
	bytes     int64
}

func (p *popPlan) needsMemory() bool { return p.lack.candidate != nil }

// afford cuts the messages of a candidate to those that there is memory for, and reports whether any is left.
func (p *popPlan) afford(c *candidate) bool {
	if c.read.loaded != nil { // a view has charged for what it has read
		return true
	}
	if c.jobs != nil { // what was read ahead belongs to the cache now
		p.meter.Share.Secure(0) // so that no other request gets the memory of the jobs that it is about to deliver
		p.meter.Share.Add(-c.jobs.charged)
		c.jobs.charged = 0
	}
	all := c.msgs
	c.msgs = membudget.Afford(p.meter.Share, all, p.meter.Cost)
	if len(c.msgs) == 0 {
		p.lack, c.noRoom = cmp.Or(p.lack, memoryLack{c, p.meter.Cost(all[:1])}), true
	}
	return len(c.msgs) > 0
}

// keepWhatLacksMemory prepares a wait for memory, unless a read comes first. That candidate keeps its turn, or
// partitions with small messages would overtake it for as long as memory is short. The others are free meanwhile.
func (p *popPlan) keepWhatLacksMemory() {
	if p.needsDisk() {
		p.lack = memoryLack{}
		return
	}
	p.picked = slices.DeleteFunc(p.picked, func(c *candidate) bool { return c == p.lack.candidate })
	p.returnCandidates()
	p.picked = append(p.picked, p.lack.candidate)
}

// keepWhatIsFrozen prepares a wait for a thaw, during which other pops need the memory and the other candidates. The
// frozen ones keep their turns, but not what they have read.
func (p *popPlan) keepWhatIsFrozen() {
	var frozen []*candidate
	p.picked = slices.DeleteFunc(p.picked, func(c *candidate) bool {
		isFrozen := p.exists(c) && p.waitsForThaw(c.partition.Queue)
		if isFrozen {
			frozen = append(frozen, c)
		}
		return isFrozen
	})
	p.returnCandidates()
	for _, c := range frozen {
		c.read.end(c.group)
		if c.jobs != nil {
			p.endJobs(c)
			c.jobs = new(jobClaim) // countReads must still see that it delivers jobs (R12)
		}
		c.msgs, c.fromTail = nil, nil
	}
	p.picked = append(p.picked, frozen...)
	p.meter.Share.Release()
}

// awaitedJobs is the part that one pop has in Service.jobsAwaitingMemory.
type awaitedJobs struct {
	key   cursorKey
	count int
}

// countAwaitedJobs notes the jobs that the pop will take once it has memory, so that no other pop waits for them too.
func (p *popPlan) countAwaitedJobs(c *candidate) {
	p.awaited = awaitedJobs{cursorKey{c.partition.ID, c.group.ID}, c.max}
	p.svc.jobsAwaitingMemory[p.awaited.key] += c.max
}

func (p *popPlan) forgetAwaitedJobs() {
	if p.awaited.count == 0 {
		return
	}
	all := p.svc.jobsAwaitingMemory
	all[p.awaited.key] -= p.awaited.count
	if all[p.awaited.key] == 0 {
		delete(all, p.awaited.key)
	}
	p.awaited = awaitedJobs{}
}

// awaitMemory waits for what the last attempt has lacked. The caller does not hold the lock.
func (p *popPlan) awaitMemory() error {
	if !p.needsMemory() {
		return nil
	}
	lacks := p.lack.bytes
	p.lack = memoryLack{}
	p.meter.Share.Restart()
	return p.meter.Share.Wait(lacks)
}

// furtherRead is the memory that must be available for a pop with messages to read more.
const furtherRead = 256 << 10

func (p *popPlan) mayReadFurther() bool { return p.meter.Share.Secure(furtherRead) }

// keepOnly returns the memory of messages that a filter has examined, if few of them have matched. Those are copied,
// because they would keep the memory of their neighbours. It returns the messages that stay charged.
func (p *popPlan) keepOnly(matches, examined []segment.Message) []segment.Message {
	if 2*len(matches) >= len(examined) {
		return examined
	}
	for i := range matches {
		m := &matches[i]
		m.Payload, m.TxnID = bytes.Clone(m.Payload), bytes.Clone(m.TxnID)
		m.Headers, m.Producer = bytes.Clone(m.Headers), bytes.Clone(m.Producer)
	}
	p.meter.Share.Add(p.meter.Cost(matches) - p.meter.Cost(examined))
	clear(examined)
	return matches
}
