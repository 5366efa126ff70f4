package audit

import (
	"fmt"
	"sync"
)

// expectedDeliveries tracks, for the command real, which messages one consumer group must
// receive and which it has settled.
type expectedDeliveries struct {
	group string
	turn  int // selects the records that this group fails

	mu       sync.Mutex
	due      map[string]*entry // by transaction id
	order    map[address]int64 // by partition: the offset that must be settled next
	failures map[string]int    // failures so far, by transaction ID
	left     int               // entries that are not settled
}

// entry is one message that a group must get.
type entry struct {
	record
	fails    bool // the group fails it until it is dead-lettered
	replayOf string
	settled  int // how often it was settled; must end at 1
}

func newExpectedDeliveries(group string, turn int, records []record) *expectedDeliveries {
	b := &expectedDeliveries{group: group, turn: turn, due: map[string]*entry{}, order: map[address]int64{}, failures: map[string]int{}, left: len(records)}
	for i, r := range records {
		b.due[r.id] = &entry{record: r, fails: failsFor(turn, i)}
	}
	return b
}

// failsFor reports whether a group fails record i. No two groups fail the same record.
func failsFor(turn, i int) bool { return i%failEvery == 7+turn*failEvery/2 }

// finished reports whether the group has nothing left to get.
func (b *expectedDeliveries) finished() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.left == 0
}

// settled is how many messages the group has settled.
func (b *expectedDeliveries) settled() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.due) - b.left
}

// verdict is the ack that a worker sends for consecutive messages of one partition.
type verdict struct {
	items []ackItem
	dead  []bool // by item: this ack must dead-letter
}

// judge checks the messages of one partition in order and stops after the first that must fail,
// because the broker redelivers the rest. It counts messages as settled before the ack is sent,
// since another worker may receive the next ones before the ack's response arrives.
func (b *expectedDeliveries) judge(run []delivered) (verdict, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var v verdict
	for _, m := range run {
		e, err := b.identify(m)
		if err != nil {
			return v, err
		}
		item := ackItem{TransactionID: m.TransactionID, PartitionID: m.PartitionID, LeaseID: m.LeaseID, Status: "completed"}
		if !e.fails {
			b.settle(e)
			v.items, v.dead = append(v.items, item), append(v.dead, false)
			continue
		}
		b.failures[e.id]++
		item.Status, item.Error = "failed", failure(e.id)
		dead := b.failures[e.id] > retryLimit
		if dead {
			b.settle(e)
		}
		v.items, v.dead = append(v.items, item), append(v.dead, dead)
		break
	}
	return v, nil
}

// failure is the error text a worker sends with a failed record.
func failure(id string) string { return "cannot book " + id }

// settle marks e as settled and advances its partition.
func (b *expectedDeliveries) settle(e *entry) {
	e.settled++
	b.left--
	b.order[e.address]++
}

// identify returns the entry of a delivered message and checks the message against it.
func (b *expectedDeliveries) identify(m delivered) (*entry, error) {
	e := b.due[m.TransactionID]
	what := fmt.Sprintf("group %s got %s at %s/%s offset %d:", b.group, m.TransactionID, m.Queue, m.Partition, m.Offset)
	switch {
	case e == nil:
		return nil, fmt.Errorf("%s nobody pushed that", what)
	case m.Queue != e.queue || m.Partition != e.partition:
		return nil, fmt.Errorf("%s it was pushed to %s", what, e.address)
	case e.settled > 0:
		return nil, fmt.Errorf("%s it was settled before", what)
	case m.Offset != b.order[e.address]:
		return nil, fmt.Errorf("%s out of order, offset %d is next", what, b.order[e.address])
	}
	return e, samePayload(what, m.Data, e.payload)
}

// expectReplay adds the replay of a dead letter to the messages the group must receive.
func (b *expectedDeliveries) expectReplay(txn string, deadLetter deadLetter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	of := b.due[deadLetter.TransactionID]
	e := &entry{record: of.record, replayOf: deadLetter.TransactionID}
	e.id = txn
	b.due[txn] = e
	b.left++
}

// checkDeadLetters checks that the group's dead letters are exactly the records it failed.
func (b *expectedDeliveries) checkDeadLetters(deadLetters []deadLetter) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	seen := map[string]bool{}
	for _, l := range deadLetters {
		e := b.due[l.TransactionID]
		what := fmt.Sprintf("dead letter %s of group %s, %s at %s/%s:", l.ID, b.group, l.TransactionID, l.Queue, l.Partition)
		switch {
		case e == nil || !e.fails:
			return fmt.Errorf("%s the group never failed it", what)
		case seen[e.id]:
			return fmt.Errorf("%s it is there twice", what)
		case l.Queue != e.queue || l.Partition != e.partition:
			return fmt.Errorf("%s it was pushed to %s", what, e.address)
		case l.RetryCount != retryLimit || l.Error != failure(e.id):
			return fmt.Errorf("%s retryCount %d, errorMessage %q", what, l.RetryCount, l.Error)
		}
		if err := samePayload(what, l.Data, e.payload); err != nil {
			return err
		}
		seen[e.id] = true
	}
	for _, e := range b.due {
		if e.fails && !seen[e.id] {
			return fmt.Errorf("group %s: %s was failed and is no dead letter", b.group, e.id)
		}
	}
	return nil
}

// checkAll checks that each entry was settled once, and that each record the
// group failed has one replay.
func (b *expectedDeliveries) checkAll() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	replays := map[string]int{}
	for id, e := range b.due {
		if e.settled != 1 {
			return fmt.Errorf("group %s: %s was settled %d times", b.group, id, e.settled)
		}
		if e.replayOf != "" {
			replays[e.replayOf]++
		}
	}
	for id, e := range b.due {
		if e.fails && replays[id] != 1 {
			return fmt.Errorf("group %s: %s has %d replays", b.group, id, replays[id])
		}
	}
	return nil
}
