package audit

import (
	"fmt"
	"sort"
	"sync"
)

// history records the requests and responses of all clients in one run. It checks each response
// against all earlier ones, across restarts of the broker.
//
// Each partition has one producer, which repeats a push until it gets a response. The n-th
// message it sends therefore belongs at offset n: every partition has exactly one correct
// content, and only its current length is uncertain.
type history struct {
	mu         sync.Mutex
	clock      int64 // logical clock that orders requests and responses
	partitions map[address]*partitionHistory
	counts     counts
}

// counts are for the report.
type counts struct {
	pushed, repeated, delivered, completed, filed, lost int
}

// partitionHistory is what was sent to one partition, and each group's progress in it.
type partitionHistory struct {
	address
	sent   []*message // in the order the producer sent them: by offset
	pid    string     // partition id, once known
	groups map[string]*progress
}

// message is one message of a partition.
type message struct {
	record
	marked   bool   // every group fails it until it is dead-lettered
	id       string // message id, once known
	answered bool   // its push was answered
}

// progress bounds one group's position in one partition. Invariant: the next offset that the
// group may receive lies between the last of floors and reach.
type progress struct {
	bounds []lowerBound  // increasing lower bounds of the position
	reach  int64         // upper bound: no ack sent so far can have moved the position further
	fails  map[int64]int // by offset: how many acks that fail the message were sent
}

// lowerBound states that, from a time on, no message below an offset may be delivered again.
type lowerBound struct {
	since  int64 // by the clock
	offset int64
}

// settled returns how many messages the group has certainly settled.
func (p *progress) settled() int64 {
	if n := len(p.bounds); n > 0 {
		return p.bounds[n-1].offset
	}
	return 0
}

func newHistory() *history { return &history{partitions: map[address]*partitionHistory{}} }

// now advances the logical clock and returns it.
func (h *history) now() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	return h.clock
}

// partition returns the partition of at. The caller holds the lock.
func (h *history) partition(at address) *partitionHistory {
	l := h.partitions[at]
	if l == nil {
		l = &partitionHistory{address: at, groups: map[string]*progress{}}
		h.partitions[at] = l
	}
	return l
}

func (l *partitionHistory) group(name string) *progress {
	p := l.groups[name]
	if p == nil {
		p = &progress{fails: map[int64]int{}}
		l.groups[name] = p
	}
	return p
}

// sending records messages that are about to be pushed for the first time.
func (h *history) sending(records []record, marked func(record) bool) []*message {
	h.mu.Lock()
	defer h.mu.Unlock()
	messages := make([]*message, len(records))
	for i, r := range records {
		l := h.partition(r.address)
		messages[i] = &message{record: r, marked: marked(r)}
		l.sent = append(l.sent, messages[i])
	}
	return messages
}

// pushAnswered checks the results of a push. first means that no earlier attempt can have
// reached the broker.
func (h *history) pushAnswered(messages []*message, answers []pushed, first bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, m := range messages {
		a := answers[i]
		what := fmt.Sprintf("push of %s to %s", m.record.id, m.address)
		switch {
		case m.answered && a.Status != "duplicate":
			return fmt.Errorf("%s: stored again as %s at offset %d, though it was answered before as %s", what, a.MessageID, *a.Offset, m.id)
		case first && a.Status != "queued":
			return fmt.Errorf("%s: %s, though it was never sent before", what, a.Status)
		}
		if err := h.checkPosition(h.partition(m.address), *a.Offset, m.record.id, a.MessageID); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if m.answered {
			h.counts.repeated++
		} else {
			h.counts.pushed++
		}
		m.answered = true
	}
	return nil
}

// checkPosition checks that the broker reported a message at its correct offset and always with
// the same message ID. The caller holds the lock.
func (h *history) checkPosition(l *partitionHistory, offset int64, txn, id string) error {
	if offset < 0 || offset >= int64(len(l.sent)) {
		return fmt.Errorf("%s is shown at offset %d of %s, where only %d messages were sent", txn, offset, l.address, len(l.sent))
	}
	m := l.sent[offset]
	switch {
	case m.record.id != txn:
		return fmt.Errorf("%s is shown at offset %d of %s, where %s belongs", txn, offset, l.address, m.record.id)
	case m.id != "" && m.id != id:
		return fmt.Errorf("%s at offset %d of %s is shown as message %s; it was message %s before", txn, offset, l.address, id, m.id)
	}
	m.id = id
	return nil
}

// deliveredRun checks the messages of one partition from a pop that was sent at the time asked.
func (h *history) deliveredRun(group string, asked int64, run []delivered) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.partitions[address{run[0].Queue, run[0].Partition}]
	what := fmt.Sprintf("group %s got %s/%s from offset %d on", group, run[0].Queue, run[0].Partition, run[0].Offset)
	if l == nil {
		return fmt.Errorf("%s: nothing was sent there", what)
	}
	if l.pid == "" {
		l.pid = run[0].PartitionID
	}
	for i, m := range run {
		switch {
		case m.PartitionID != l.pid:
			return fmt.Errorf("%s: partition id %s; it was %s before", what, m.PartitionID, l.pid)
		case m.Offset != run[0].Offset+int64(i):
			return fmt.Errorf("%s: offset %d comes as number %d", what, m.Offset, i)
		}
		if err := h.checkPosition(l, m.Offset, m.TransactionID, m.ID); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if err := samePayload(m.TransactionID, m.Data, l.sent[m.Offset].payload); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	h.counts.delivered += len(run)
	return h.startsAt(l.group(group), asked, run[0].Offset, what)
}

// startsAt checks that a delivery repeats nothing that was settled before the pop was sent, and
// skips nothing that was never acked.
func (h *history) startsAt(p *progress, asked, offset int64, what string) error {
	i := sort.Search(len(p.bounds), func(i int) bool { return p.bounds[i].since >= asked })
	if i > 0 && offset < p.bounds[i-1].offset {
		return fmt.Errorf("%s: everything below %d was settled before", what, p.bounds[i-1].offset)
	}
	if offset > p.reach {
		return fmt.Errorf("%s: %d was never acked, nor anything above it", what, p.reach)
	}
	// The broker has revealed the group's position, which must never move back.
	h.raise(p, offset)
	return nil
}

// raise records that from now on no message below offset may be delivered again.
func (h *history) raise(p *progress, offset int64) {
	h.clock++
	if p.settled() < offset {
		p.bounds = append(p.bounds, lowerBound{h.clock, offset})
	}
}

// acking builds the ack for a run and records that it is about to be sent. It completes the
// messages up to the first marked one, which it fails.
func (h *history) acking(group string, run []delivered) []ackItem {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.partitions[address{run[0].Queue, run[0].Partition}]
	p := l.group(group)
	var items []ackItem
	for _, m := range run {
		item := ackItem{TransactionID: m.TransactionID, PartitionID: m.PartitionID, LeaseID: m.LeaseID, Status: "completed"}
		marked := l.sent[m.Offset].marked
		if marked {
			item.Status, item.Error = "failed", failure(m.TransactionID)
			p.fails[m.Offset]++
		}
		items = append(items, item)
		p.reach = max(p.reach, m.Offset+1)
		if marked {
			break
		}
	}
	return items
}

// ackAnswered checks the results of the items that acking built for run, and raises the group's
// lower bound for those that succeeded.
func (h *history) ackAnswered(group string, run []delivered, answers []acked) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.partitions[address{run[0].Queue, run[0].Partition}]
	p := l.group(group)
	for i, a := range answers {
		offset, marked := run[i].Offset, l.sent[run[i].Offset].marked
		switch {
		case a.DLQ && !marked:
			return fmt.Errorf("group %s, %s offset %d: dead-lettered without having failed: %v", group, l.address, offset, a)
		case a.DLQ && p.fails[offset] <= crashRetryLimit:
			return fmt.Errorf("group %s, %s offset %d: dead-lettered after %d failures: %v", group, l.address, offset, p.fails[offset], a)
		case a.Dropped:
			return fmt.Errorf("group %s, %s offset %d: dropped: %v", group, l.address, offset, a)
		case a.Success && marked && a.DLQ:
			h.counts.filed++
			h.raise(p, offset+1)
		case a.Success && !marked:
			h.counts.completed++
			h.raise(p, offset+1)
		}
	}
	return nil
}

// lost counts a response that never arrived.
func (h *history) lost() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts.lost++
}

// lagging describes a partition that a group has not acked to its end, or returns "". An ack's
// response may have been lost, so the caller must also check the broker's pending counts.
func (h *history) lagging(groups []string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, l := range h.partitions {
		for _, group := range groups {
			if p := l.group(group); p.reach < int64(len(l.sent)) {
				return fmt.Sprintf("group %s has acked %d of the %d messages of %s", group, p.reach, len(l.sent), at)
			}
		}
	}
	return ""
}
