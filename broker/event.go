package broker

import (
	"fmt"

	"queend"
)

// A record of the log is one bundle: a stamp and the events that happen at
// it, all or none.
//
//	| stamp u64, microseconds | event | event | ...
//	event: | kind u8 | fields |
//
// Events hold results. Applying one needs no clock, no randomness, no
// configuration and no file. Kinds and the fields of a kind are on disk: new
// kinds are added at the end, and none ever changes its bytes.
type event interface {
	encode(e *encoder)
	decode(d *decoder)
	apply(s *state, timestamp int64)
}

// The kinds of events; zero is none, so that zeroed bytes show.
const (
	_ byte = iota
	kindQueueSet
	kindQueueGone
	kindPartitionNew
	kindPartitionGone
	kindGroupSet
	kindGroupGone
	kindLabelSet
	kindPushed
	kindRowSet
	kindLogStart
	kindDeadLetter
	kindDeadLetterGone
	kindFileNew
	kindFileRuns
	kindFileGone
	kindFlags
	kindCounted
	kindIDsGone
	kindSpoolDrained
)

// eventKinds gives each kind of event its constructor and the name that queend dump
// prints. Scripts read that output, so these names and the dump tags of the fields
// never change.
var eventKinds = [...]struct {
	name string
	new  func() event
}{
	kindQueueSet:       {"queueSet", func() event { return new(queueSet) }},
	kindQueueGone:      {"queueGone", func() event { return new(queueGone) }},
	kindPartitionNew:   {"partitionNew", func() event { return new(partitionNew) }},
	kindPartitionGone:  {"partitionGone", func() event { return new(partitionGone) }},
	kindGroupSet:       {"groupSet", func() event { return new(groupSet) }},
	kindGroupGone:      {"groupGone", func() event { return new(groupGone) }},
	kindLabelSet:       {"labelSet", func() event { return new(labelSet) }},
	kindPushed:         {"pushed", func() event { return new(pushed) }},
	kindRowSet:         {"rowSet", func() event { return new(cursorSet) }},
	kindLogStart:       {"logStart", func() event { return new(logStart) }},
	kindDeadLetter:     {"deadLettered", func() event { return new(deadLettered) }},
	kindDeadLetterGone: {"deadLetterGone", func() event { return new(deadLetterGone) }},
	kindFileNew:        {"fileNew", func() event { return new(fileNew) }},
	kindFileRuns:       {"fileRuns", func() event { return new(fileRuns) }},
	kindFileGone:       {"fileGone", func() event { return new(fileGone) }},
	kindFlags:          {"flagsSet", func() event { return new(flagsSet) }},
	kindCounted:        {"counted", func() event { return new(counted) }},
	kindIDsGone:        {"idsGone", func() event { return new(idsGone) }},
	kindSpoolDrained:   {"spoolDrained", func() event { return new(spoolDrained) }},
}

// newEvent returns an empty event of a kind, or nil if the kind is unknown.
func newEvent(kind byte) event {
	if kind == 0 || int(kind) >= len(eventKinds) {
		return nil
	}
	return eventKinds[kind].new()
}

// decodeEvent decodes bytes that hold one event. It returns nil if their kind is no event.
func decodeEvent(raw []byte) (event, error) {
	d := decoder{buf: raw}
	ev := newEvent(d.byte())
	if ev != nil {
		ev.decode(&d)
	}
	return ev, d.err
}

// eventName returns the name that queend dump prints for an event.
func eventName(ev event) string {
	var e encoder
	ev.encode(&e)
	return eventKinds[e.buf[0]].name
}

// queueSet creates a queue or replaces its options and labels.
type queueSet struct {
	id        queend.QueueID `dump:"id"`
	uuid      queend.ID      `dump:"uuid"`
	tenant    queend.ID      `dump:"tenant"`
	name      string         `dump:"name"`
	created   int64          `dump:"created"`
	namespace string         `dump:"namespace"`
	task      string         `dump:"task"`
	implicit  bool           `dump:"implicit"`
	options   Options        `dump:"opts"`
}

func (v *queueSet) encode(e *encoder) {
	e.byte(kindQueueSet)
	e.uint(uint64(v.id))
	e.id(v.uuid)
	e.id(v.tenant)
	e.text(v.name)
	e.int(v.created)
	e.text(v.namespace)
	e.text(v.task)
	e.bool(v.implicit)
	v.options.encode(e)
}

func (v *queueSet) decode(d *decoder) {
	v.id = queend.QueueID(d.uint())
	v.uuid = d.id()
	v.tenant = d.id()
	v.name = d.text()
	v.created = d.int()
	v.namespace = d.text()
	v.task = d.text()
	v.implicit = d.bool()
	v.options.decode(d)
}

// queueGone removes a queue with everything in it.
type queueGone struct {
	id queend.QueueID `dump:"id"`
}

func (v *queueGone) encode(e *encoder) { e.byte(kindQueueGone); e.uint(uint64(v.id)) }
func (v *queueGone) decode(d *decoder) { v.id = queend.QueueID(d.uint()) }

// partitionNew creates an empty partition, internal ones for dead letters.
type partitionNew struct {
	id       queend.PartitionID `dump:"id"`
	queue    queend.QueueID     `dump:"queue"`
	uuid     queend.ID          `dump:"uuid"`
	name     string             `dump:"name"`
	created  int64              `dump:"created"`
	internal bool               `dump:"internal"`
}

func (v *partitionNew) encode(e *encoder) {
	e.byte(kindPartitionNew)
	e.uint(uint64(v.id))
	e.uint(uint64(v.queue))
	e.id(v.uuid)
	e.text(v.name)
	e.int(v.created)
	e.bool(v.internal)
}

func (v *partitionNew) decode(d *decoder) {
	v.id = decodePartitionID(d)
	v.queue = queend.QueueID(d.uint())
	v.uuid = d.id()
	v.name = d.text()
	v.created = d.int()
	v.internal = d.bool()
}

// partitionGone removes a partition (R94).
type partitionGone struct {
	id queend.PartitionID `dump:"id"`
}

func (v *partitionGone) encode(e *encoder) { e.byte(kindPartitionGone); e.uint(uint64(v.id)) }
func (v *partitionGone) decode(d *decoder) { v.id = queend.PartitionID(d.uint()) }

// groupSet registers a group on a queue or replaces its registration.
type groupSet struct {
	id         queend.GroupID     `dump:"id"`
	queue      queend.QueueID     `dump:"queue"`
	name       string             `dump:"name"`
	created    int64              `dump:"created"`
	mode       string             `dump:"mode"`
	conflation bool               `dump:"conflation"`
	seed       int64              `dump:"seed"`
	start      int64              `dump:"start"`
	seedMax    queend.PartitionID `dump:"seedMax"`
	popped     bool               `dump:"popped"`
}

func (v *groupSet) encode(e *encoder) {
	e.byte(kindGroupSet)
	e.uint(uint64(v.id))
	e.uint(uint64(v.queue))
	e.text(v.name)
	e.int(v.created)
	e.text(v.mode)
	e.bool(v.conflation)
	e.int(v.seed)
	e.int(v.start)
	e.uint(uint64(v.seedMax))
	e.bool(v.popped)
}

func (v *groupSet) decode(d *decoder) {
	v.id = queend.GroupID(d.uint())
	v.queue = queend.QueueID(d.uint())
	v.name = d.text()
	v.created = d.int()
	v.mode = d.text()
	v.conflation = d.bool()
	v.seed = d.int()
	v.start = d.int()
	v.seedMax = queend.PartitionID(d.uint())
	v.popped = d.bool()
}

// groupGone removes a group with its cursors. A kept registration is a
// groupSet with a new number in the same bundle (R45).
type groupGone struct {
	id queend.GroupID `dump:"id"`
}

func (v *groupGone) encode(e *encoder) { e.byte(kindGroupGone); e.uint(uint64(v.id)) }
func (v *groupGone) decode(d *decoder) { v.id = queend.GroupID(d.uint()) }

// labelSet registers a discovery group; gone removes it.
type labelSet struct {
	labelKey
	mode       string `dump:"mode"`
	conflation bool   `dump:"conflation"`
	seed       int64  `dump:"seed"`
	gone       bool   `dump:"gone"`
}

func (v *labelSet) encode(e *encoder) {
	e.byte(kindLabelSet)
	e.id(v.tenant)
	e.text(v.namespace)
	e.text(v.task)
	e.text(v.group)
	e.text(v.mode)
	e.bool(v.conflation)
	e.int(v.seed)
	e.bool(v.gone)
}

func (v *labelSet) decode(d *decoder) {
	v.tenant = d.id()
	v.namespace = d.text()
	v.task = d.text()
	v.group = d.text()
	v.mode = d.text()
	v.conflation = d.bool()
	v.seed = d.int()
	v.gone = d.bool()
}

// pushed appends messages to a partition, all stamped with the bundle's
// stamp. raw is count encodings as message.go draws them, one after the other.
type pushed struct {
	partition queend.PartitionID
	first     queend.Offset
	count     int
	raw       []byte
}

// appendPushed writes a pushed event up to its n messages, which must follow.
func appendPushed(e *encoder, partition queend.PartitionID, first queend.Offset, n int) {
	e.byte(kindPushed)
	e.uint(uint64(partition))
	e.offset(first)
	e.uint(uint64(n))
}

func (v *pushed) encode(e *encoder) {
	appendPushed(e, v.partition, v.first, v.count)
	e.buf = append(e.buf, v.raw...)
}

func (v *pushed) decode(d *decoder) {
	v.partition = queend.PartitionID(d.uint())
	v.first = d.offset()
	v.count = d.count(18)
	before := d.buf
	for i := 0; i < v.count && d.err == nil; i++ {
		skipMessage(d)
	}
	v.raw = d.since(before)
}

// logStart moves the first retained message of a partition up.
type logStart struct {
	partition queend.PartitionID `dump:"partition"`
	start     queend.Offset      `dump:"start"`
}

func (v *logStart) encode(e *encoder) {
	e.byte(kindLogStart)
	e.uint(uint64(v.partition))
	e.offset(v.start)
}

func (v *logStart) decode(d *decoder) {
	v.partition = queend.PartitionID(d.uint())
	v.start = d.offset()
}

// deadLettered files the message that the same bundle pushed to the queue's
// internal partition at offset at.
type deadLettered struct {
	id        queend.ID          `dump:"id"`
	queue     queend.QueueID     `dump:"queue"`
	group     string             `dump:"group"`
	partition queend.PartitionID `dump:"partition"`
	offset    queend.Offset      `dump:"offset"`
	storedAt  queend.Offset      `dump:"at"`
}

func (v *deadLettered) encode(e *encoder) {
	e.byte(kindDeadLetter)
	e.id(v.id)
	e.uint(uint64(v.queue))
	e.text(v.group)
	e.uint(uint64(v.partition))
	e.offset(v.offset)
	e.offset(v.storedAt)
}

func (v *deadLettered) decode(d *decoder) {
	v.id = d.id()
	v.queue = queend.QueueID(d.uint())
	v.group = d.text()
	v.partition = queend.PartitionID(d.uint())
	v.offset = d.offset()
	v.storedAt = d.offset()
}

// deadLetterGone removes a dead letter.
type deadLetterGone struct {
	id queend.ID `dump:"id"`
}

func (v *deadLetterGone) encode(e *encoder) { e.byte(kindDeadLetterGone); e.id(v.id) }
func (v *deadLetterGone) decode(d *decoder) { v.id = d.id() }

// flagsSet sets the maintenance switches.
type flagsSet struct {
	maintenance    bool `dump:"maintenance"`
	popMaintenance bool `dump:"popMaintenance"`
}

func (v *flagsSet) encode(e *encoder) {
	e.byte(kindFlags)
	e.bool(v.maintenance)
	e.bool(v.popMaintenance)
}

func (v *flagsSet) decode(d *decoder) {
	v.maintenance = d.bool()
	v.popMaintenance = d.bool()
}

// counted adds to the totals what the bundle stands for.
type counted struct{ totals }

func (t *totals) fields() []*uint64 {
	return []*uint64{
		&t.PushRequests, &t.PushMessages, &t.PopRequests, &t.PopMessages, &t.AckRequests, &t.AckMessages,
		&t.AckFailed, &t.Transactions, &t.DeadLetters,
	}
}

func (v *counted) encode(e *encoder) {
	e.byte(kindCounted)
	v.totals.encode(e)
}

func (v *counted) decode(d *decoder) { v.totals.decode(d) }

func (t *totals) encode(e *encoder) {
	e.uint(uint64(len(t.fields())))
	for _, f := range t.fields() {
		e.uint(*f)
	}
}

func (t *totals) decode(d *decoder) {
	fields := t.fields()
	for i := range d.count(1) {
		if v := d.uint(); i < len(fields) {
			*fields[i] = v
		}
	}
}

// spoolPosition is how far the spool is drained: files below file are, and in
// file everything below pos. It changes in the record that stores what was
// drained, so nothing is drained twice or left out, whatever the dedup window.
type spoolPosition struct {
	file   uint64 `dump:"file"`
	offset int64  `dump:"pos"` // bytes
}

// spoolDrained says how far the spool is drained.
type spoolDrained struct{ spoolPosition }

func (v *spoolDrained) encode(e *encoder) {
	e.byte(kindSpoolDrained)
	e.uint(v.file)
	e.int(v.offset)
}

func (v *spoolDrained) decode(d *decoder) {
	v.file = d.uint()
	v.offset = d.int()
}

// decodePartitionID reads the number of a partition that the state is to have.
func decodePartitionID(d *decoder) queend.PartitionID {
	id := queend.PartitionID(d.uint())
	if d.err == nil && (id == 0 || id > maxPartitionID) {
		d.fail(fmt.Sprintf("partition %d", id))
	}
	return id
}
