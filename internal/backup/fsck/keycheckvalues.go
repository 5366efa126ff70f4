package fsck

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/inspect"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/segment"
)

// This file lists the values that the broker encrypts. One that cannot be decoded is left out, because no key helps.

// value counts a value for the key that decrypts it, or else in otherwise, which is nil if it need not be encrypted.
func (s *KeyScan) value(stored []byte, otherwise *Tally, describe func() string) {
	if key, found := s.Keys.KeyOf(stored); found {
		s.report.ByKey[key].Add(describe)
	} else if otherwise != nil {
		otherwise.Add(describe)
	}
}

// text is value for a text, which is encrypted if it looks so.
func (s *KeyScan) text(stored string, otherwise *Tally, describe func() string) {
	if encryption.IsMarked([]byte(stored)) {
		otherwise = &s.report.Missing
	}
	if encryption.IsEnvelope([]byte(stored)) {
		s.value([]byte(stored), otherwise, describe)
	}
}

func (s *KeyScan) isEncrypted(row *state.Row) bool {
	return row.Encrypted && row.Live(s.State.LastTimestamp)
}

func (s *KeyScan) row(row *state.Row) {
	if s.isEncrypted(row) {
		s.charge(len(row.Value))
		s.value([]byte(row.Value), &s.report.Missing, func() string { return "the key-value store" })
	}
}

func (s *KeyScan) progressAnnotations() {
	for annotation := range s.State.AnnotationsFrom(state.AnnotationKey{Kind: state.Progress}) {
		if s.spent() {
			return
		}
		s.charge(len(annotation.Value))
		s.text(annotation.Value, &s.report.Doubtful, func() string { return "the progress of a job" })
	}
}

// outcome examines a message of an outcome partition.
func (s *KeyScan) outcome(owner *state.Queue, m *segment.Message) {
	entry, err := outcome.Decode(m)
	if err != nil || owner == nil {
		return
	}
	describe := func() string { return fmt.Sprintf("an outcome of a job of queue %q", owner.Name) }
	s.text(string(entry.Value), &s.report.Doubtful, describe)
	s.text(entry.Error, &s.report.Doubtful, describe)
}

// cursors examines the metadata of positions and the errors that workers have reported.
func (s *KeyScan) cursors(p *state.Partition) {
	for cur := range p.Cursors.All() {
		s.text(p.Metadata(cur.Group), nil, func() string { return "a position at " + describeAt(p, cur.Committed+1) })
		for span := range cur.Jobs().Overlapping(p.Start, p.End) {
			if s.spent() {
				return
			}
			if encryption.IsEnvelope([]byte(span.Error.String())) {
				s.charge(len(span.Error.String()))
				s.value([]byte(span.Error.String()), &s.report.Doubtful,
					func() string { return "the last error of " + describeAt(p, span.First) })
			}
		}
		if errs := cur.InflightOrZero().Errors; errs != nil {
			for _, e := range errs.List {
				s.charge(len(e.Text))
				s.text(e.Text, &s.report.Doubtful,
					func() string { return "the last error of " + describeAt(p, e.First) })
			}
		}
	}
}

func (s *KeyScan) spooled(rec *produce.SpoolRecord, otherwise *Tally) {
	if !rec.Message.Encrypted {
		otherwise = nil
	}
	s.value(rec.Message.Payload, otherwise,
		func() string { return fmt.Sprintf("a spooled push to queue %q", rec.Queue) })
}

func (s *KeyScan) message(p *state.Partition, m *segment.Message) {
	s.charge(len(m.Payload))
	describe := func() string { return describeAt(p, m.Offset) }
	var otherwise *Tally
	if encryption.EncryptedByBroker(m) {
		otherwise = &s.report.Missing
	} else if m.Encrypted {
		otherwise = &s.report.Doubtful
	}
	switch {
	case m.Gone:
	case p.Queue.Name == state.SpoolQueue:
		otherwise = &s.report.Missing
		if p.Name == state.SpoolFailedPartition {
			otherwise = &s.report.Doubtful
		}
		if rec, err := produce.DecodeSpoolRecord(m.Payload); err == nil {
			s.spooled(rec, otherwise)
		}
	case p.Queue.Name == state.TracesQueue:
		var tr inspect.Trace
		if inspect.DecodeTrace(&tr, m.Payload) == nil {
			s.value(tr.Data, otherwise, describe)
		}
	case p.Queue.Name == state.TimersQueue:
		body, err := state.DecodeTimerBody(m)
		if err == nil && s.State.TimerBodies[p.ID] > 0 { // a partition that no timer needs stays for a while
			s.value(body.Payload, otherwise, describe)
		}
	case p.Queue.OutcomeOwner() != 0:
		s.outcome(s.State.Queues[p.Queue.OutcomeOwner()], m)
	case p == p.Queue.DeadLetterPartition:
		var body deadletter.Body
		if s.State.DeadLetters[m.ID] != nil && body.Decode(m.Payload) == nil { // so does a deleted dead letter
			s.value(body.Payload, otherwise, describe)
			s.text(body.Text, cmp.Or(otherwise, &s.report.Doubtful), describe)
			s.text(body.LastError, &s.report.Doubtful, describe)
		}
	default:
		s.value(m.Payload, otherwise, describe)
	}
}

// describeAt names a message for an operator.
func describeAt(p *state.Partition, off queend.Offset) string {
	switch {
	case p.Queue.Name == state.TracesQueue:
		return "a trace"
	case p.Queue.Name == state.TimersQueue:
		return "a timer"
	case p == p.Queue.DeadLetterPartition:
		return fmt.Sprintf("a dead letter of queue %q", p.Queue.Name)
	}
	return fmt.Sprintf("queue %q, partition %q, offset %d", p.Queue.Name, p.Name, off)
}
