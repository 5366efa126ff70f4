package deadletter

import (
	"queend"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/segment"
)

// Entry is a message that is about to become a dead letter.
type Entry struct {
	Failure
	Message segment.Message
}

// nextDeadLetterSlot returns where a queue's next dead letter is stored. It creates the internal
// partition on first use.
func (svc *Service) nextDeadLetterSlot(rec *state.Record, q *state.Queue) *state.DeadLetterSlot {
	if slot := rec.DeadLetterSlots[q.ID]; slot != nil {
		return slot
	}
	slot := &state.DeadLetterSlot{}
	if q.DeadLetterPartition != nil {
		slot.Partition, slot.Next = q.DeadLetterPartition.ID, q.DeadLetterPartition.End
	} else {
		ev := svc.engine.NewPartition(rec, q.ID, state.DeadLetterPartitionName)
		slot.Partition, ev.Internal = ev.ID, true
		rec.Add(ev)
	}
	if rec.DeadLetterSlots == nil {
		rec.DeadLetterSlots = map[queend.QueueID]*state.DeadLetterSlot{}
	}
	rec.DeadLetterSlots[q.ID] = slot
	return slot
}

// File adds the events that make a message a dead letter of a group, which need not be registered (R30),
// and returns its id. The caller moves the group's cursor in the same record, with the outcome that it returns.
// A message that a newer version has replaced gets only that outcome, and the id is zero (J11).
func (svc *Service) File(rec *state.Record, group string, p *state.Partition, f *Entry) (queend.ID, outcome.Entry) {
	if svc.state.HasReplacement(p, f.Message.Offset) {
		return queend.ID{}, outcomeOf(rec, p, f)
	}
	m := f.Message
	m.ID, m.TTLSeconds = svc.engine.MintID(rec.Timestamp), 0 // neither it nor its replay expires (FL45)
	svc.Add(rec, p, group, f.Message.Offset, &m, &Body{
		id: f.Message.ID, Retries: f.Retries, Attempts: f.Attempts, Enqueued: f.Message.Time, Payload: f.Message.Payload,
		Text: f.Text, LastError: svc.engine.Keys.DecryptText(f.LastError),
	})
	rec.Totals.DeadLetters++
	byConsumer := f.Text != Expired && f.Message.Offset != queend.NoOffset // that of a timer has no offset
	if byConsumer {
		svc.engine.Memory.NoteDeadGrowth(p.Queue.ID, 0)
	}
	return m.ID, outcomeOf(rec, p, f)
}

// Add adds the events of a dead letter of p. It replaces m's payload with the encoded body.
func (svc *Service) Add(rec *state.Record, p *state.Partition, group string, original queend.Offset, m *segment.Message, body *Body) {
	slot := svc.nextDeadLetterSlot(rec, p.Queue)
	if m.Encrypted || p.Queue.Options.EncryptionEnabled {
		body.Text, body.LastError = svc.engine.Keys.EncryptText(body.Text), svc.engine.Keys.EncryptText(body.LastError)
	}
	m.Payload = body.encode()
	rec.AddMessage(slot.Partition, slot.Next, m)
	rec.Add(&state.DeadLettered{ID: m.ID, Queue: p.Queue.ID, Group: group, Partition: p.ID, Offset: original, StoredAt: slot.Next})
	slot.Next++
}

// Expired is the error of the dead letter of an expired message.
const Expired = "expired"

// Failure says which message failed and why.
type Failure struct {
	At       queend.Offset
	Text     string // errorMessage (R30)
	Retries  int64  // the failure count when it was filed
	Attempts int64  // the delivery attempt of its batch
	Worker   string // of that attempt
	Started  int64  // when that began, or 0
	// LastError is an earlier error from Cursor.LastError. It is empty if Text is a worker's error for this message.
	LastError string
}

// FailureOf returns the Failure of a message with what its group knew of it.
func FailureOf(at queend.Offset, text string, job *state.JobState) Failure {
	return Failure{
		At: at, Text: text, Retries: int64(job.Failures), Attempts: int64(job.Deliveries),
		Worker: job.Worker.String(), Started: job.Claimed, LastError: job.Error.String(),
	}
}
