package restore

import (
	"hash/maphash"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/segment"
)

// Lineage is the same for a message and its copies. It is a hash, to save memory.
type Lineage [2]uint64

var lineageSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// LineageOf takes the id under which a message was first pushed, as text.
func LineageOf(originalID, partition, txnID string) Lineage {
	key := [...]string{originalID, partition, txnID}
	return Lineage{maphash.Comparable(lineageSeeds[0], key), maphash.Comparable(lineageSeeds[1], key)}
}

// copiesIn has the retained copies of a partition, the oldest first.
type copiesIn struct {
	name     string
	retained []storedCopy
}

type storedCopy struct {
	offset  queend.Offset
	lineage Lineage
}

// followCopies finds the copies that an interrupted restore has stored, and that have been removed since. An import
// recognizes one only while its partition knows the transaction id.
func (t *tracer) followCopies(ev state.Event) {
	switch v := ev.(type) {
	case *state.QueueSet:
		if v.Tenant == t.Tenant && v.Name == t.Queue {
			t.currentQueue = v.ID
		}
	case *state.PartitionNew:
		if v.Queue == t.currentQueue {
			t.copies[v.ID] = &copiesIn{name: v.Name}
		}
	case *state.Pushed:
		if p := t.copiesIn(v.Partition); p != nil && t.audited {
			p.add(v)
		}
	case *state.LogStart:
		p := t.copies[v.Partition]
		for p != nil && len(p.retained) > 0 && p.retained[0].offset < v.Start {
			t.loss.Removed[p.retained[0].lineage]++
			p.retained = p.retained[1:]
		}
	case *state.PartitionGone:
		delete(t.copies, v.ID)
	}
}

// copiesIn returns nil for a partition of another queue.
func (t *tracer) copiesIn(id queend.PartitionID) *copiesIn {
	if t.copies[id] == nil {
		if p := t.restored.Partitions.Peek(id); p != nil && p.Queue == t.queue {
			t.copies[id] = &copiesIn{name: p.Name}
		}
	}
	return t.copies[id]
}

func (p *copiesIn) add(ev *state.Pushed) {
	d := codec.Decoder{Buf: ev.Raw}
	for i := range queend.Offset(ev.Count) {
		var m segment.Message
		codec.ReadMessage(&d, &m)
		if _, origin := header.SplitOrigin(m.Headers); !origin.ID.IsZero() {
			p.retained = append(p.retained,
				storedCopy{ev.First + i, LineageOf(origin.ID.String(), p.name, string(m.TxnID))})
		}
	}
}
