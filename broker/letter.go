package broker

import (
	"queend"
	"queend/segment"
)

// deadLetterEntry is a message about to become a dead letter, and the message.
type deadLetterEntry struct {
	failure
	m segment.Message
}

// nextDeadLetterSlot returns the box of a queue and plans the internal partition when
// there is none.
func (svc *deadLetterService) nextDeadLetterSlot(rec *record, q *queue) *deadLetterSlot {
	if box := rec.deadLetterSlots[q.id]; box != nil {
		return box
	}
	box := &deadLetterSlot{}
	if q.deadLetterPartition != nil {
		box.partition, box.next = q.deadLetterPartition.id, q.deadLetterPartition.end
	} else {
		box.partition = svc.state.reservePartition(rec)
		rec.add(&partitionNew{
			id: box.partition, queue: q.id, uuid: svc.newID(rec.timestamp), name: deadLetterPartitionName,
			created: rec.timestamp, internal: true,
		})
	}
	if rec.deadLetterSlots == nil {
		rec.deadLetterSlots = map[queend.QueueID]*deadLetterSlot{}
	}
	rec.deadLetterSlots[q.id] = box
	return box
}

// fileDeadLetter adds the events that make a message of p a dead letter of the
// group (R30): its copy and its row. The row of the group is the caller's, in
// the same bundle.
func (svc *deadLetterService) fileDeadLetter(rec *record, g *group, p *partition, f *deadLetterEntry) {
	m := f.m
	m.ID = svc.newID(rec.timestamp)
	svc.addDeadLetter(rec, p, g.name, f.m.Offset, &m, &deadLetterBody{
		id: f.m.ID, retries: f.retries, attempts: f.attempts, enqueued: f.m.Time, text: f.text, payload: f.m.Payload,
	})
	rec.totals.DeadLetters++
}

// addDeadLetter adds the events of a dead letter of p. m is its message but for
// the payload, which is the body.
func (svc *deadLetterService) addDeadLetter(rec *record, p *partition, group string, original queend.Offset, m *segment.Message, body *deadLetterBody) {
	box := svc.nextDeadLetterSlot(rec, p.queue)
	if m.Encrypted || p.queue.options.EncryptionEnabled {
		body.text = svc.keys.encryptText(body.text)
	}
	m.Payload = body.encode()
	appendPushed(&rec.encoder, box.partition, box.next, 1)
	appendMessage(&rec.encoder, m)
	rec.add(&deadLettered{id: m.ID, queue: p.queue.id, group: group, partition: p.id, offset: original, storedAt: box.next})
	box.next++
}

// failure is a message that becomes a dead letter.
type failure struct {
	at       queend.Offset
	text     string // errorMessage (R30)
	retries  int64  // the budget's counter at filing
	attempts int64  // deliveries of the span it was in
}
