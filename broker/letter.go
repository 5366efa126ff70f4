package broker

import (
	"queend"
	"queend/segment"
)

// letterFiling is a message about to become a dead letter, and the message.
type letterFiling struct {
	filing
	m segment.Message
}

// letterBox returns the box of a queue and plans the internal partition when
// there is none.
func (b *Broker) letterBox(t *bundle, q *queue) *letterBox {
	if box := t.boxes[q.id]; box != nil {
		return box
	}
	box := &letterBox{}
	if q.dlq != nil {
		box.partition, box.next = q.dlq.id, q.dlq.end
	} else {
		box.partition = b.reservePartition(t)
		t.add(&partitionNew{
			id: box.partition, queue: q.id, uuid: b.newID(t.stamp), name: internalPartition,
			created: t.stamp, internal: true,
		})
	}
	if t.boxes == nil {
		t.boxes = map[queend.QueueID]*letterBox{}
	}
	t.boxes[q.id] = box
	return box
}

// fileLetter adds the events that make a message of p a dead letter of the
// group (R30): its copy and its row. The row of the group is the caller's, in
// the same bundle.
func (b *Broker) fileLetter(t *bundle, g *group, p *partition, f *letterFiling) {
	m := f.m
	m.ID = b.newID(t.stamp)
	b.addLetter(t, p, g.name, f.m.Offset, &m, &letterBody{
		id: f.m.ID, retries: f.retries, attempts: f.attempts, enqueued: f.m.Time, text: f.text, payload: f.m.Payload,
	})
	t.count.DeadLetters++
}

// addLetter adds the events of a dead letter of p. m is its message but for
// the payload, which is the body.
func (b *Broker) addLetter(t *bundle, p *partition, group string, original queend.Offset, m *segment.Message, body *letterBody) {
	box := b.letterBox(t, p.q)
	if m.Encrypted || p.q.opts.EncryptionEnabled {
		body.text = b.sealText(body.text)
	}
	m.Payload = body.encode()
	appendPushed(&t.e, box.partition, box.next, 1)
	appendMessage(&t.e, m)
	t.add(&deadLettered{id: m.ID, queue: p.q.id, group: group, partition: p.id, offset: original, at: box.next})
	box.next++
}

// filing is a message that becomes a dead letter.
type filing struct {
	at       queend.Offset
	text     string // errorMessage (R30)
	retries  int64  // the budget's counter at filing
	attempts int64  // deliveries of the span it was in
}
