package state

import (
	"fmt"

	"queend"
	"queend/internal/disk/codec"
)

// Event is one change of the state. It holds a result and not a command, so applying it needs no
// clock, randomness, configuration or file.
//
// The kinds and their fields are part of the data format. New kinds are added at the end, and an
// existing kind never changes, except that it may gain optional parts. A cluster may write new kinds
// and parts only once it is upgraded (CL25).
type Event interface {
	encode(e *codec.Encoder)
	decode(d *codec.Decoder)
	apply(s *State, timestamp int64)
}

// The kinds of events. Zero is not a kind, so that zeroed bytes fail to decode.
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
	kindCursorSet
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
	kindGroupPaused
	kindReserved
	kindKeySet
	kindKeyGone
	kindVersionsUsed
	kindSwitches
	kindTimerSet
	kindTimerGone
	kindMetadataSet
	kindCursorGone
	kindClockStepped
	kindFloorSet
	kindMarkedTimerSet
	kindFlowSet
	kindFlowGone
	kindFlowKeySet
	kindOptionEndsSet
	kindQueueAnnotated
	kindObjectSet
	kindObjectRuns
	kindObjectsPurged
	kindObjectGone
	kindColdRunsSet
	kindGroupFiltered
	kindJobsSet
	kindAnnotationSet
	kindAnnotationGone
	kindFirstOffsetSet
	kindHashedTimerSet
	kindEndsRecorded
	kindReadersSet
	kindGroupRenamed
	kindRunSet
	kindRunGone
)

// firstNewKind is the first kind of the latest data format.
const firstNewKind = kindFirstOffsetSet

// eventKinds gives each kind of event the name that queend dump prints, and its
// constructor. Scripts read the dump, so these names and the dump tags of the
// fields never change. That is why a CursorSet is called rowSet there, and a RowSet keySet.
var eventKinds = [...]struct {
	name string
	new  func() Event
}{
	kindQueueSet:       {"queueSet", func() Event { return new(QueueSet) }},
	kindQueueGone:      {"queueGone", func() Event { return new(QueueGone) }},
	kindPartitionNew:   {"partitionNew", func() Event { return new(PartitionNew) }},
	kindPartitionGone:  {"partitionGone", func() Event { return new(PartitionGone) }},
	kindGroupSet:       {"groupSet", func() Event { return new(GroupSet) }},
	kindGroupGone:      {"groupGone", func() Event { return new(GroupGone) }},
	kindLabelSet:       {"labelSet", func() Event { return new(LabelSet) }},
	kindPushed:         {"pushed", func() Event { return new(Pushed) }},
	kindCursorSet:      {"rowSet", func() Event { return new(CursorSet) }},
	kindLogStart:       {"logStart", func() Event { return new(LogStart) }},
	kindDeadLetter:     {"deadLettered", func() Event { return new(DeadLettered) }},
	kindDeadLetterGone: {"deadLetterGone", func() Event { return new(DeadLetterGone) }},
	kindFileNew:        {"fileNew", func() Event { return new(FileNew) }},
	kindFileRuns:       {"fileRuns", func() Event { return new(FileRuns) }},
	kindFileGone:       {"fileGone", func() Event { return new(FileGone) }},
	kindFlags:          {"flagsSet", func() Event { return new(FlagsSet) }},
	kindCounted:        {"counted", func() Event { return new(Counted) }},
	kindIDsGone:        {"idsGone", func() Event { return new(IDsGone) }},
	kindSpoolDrained:   {"spoolDrained", func() Event { return new(SpoolDrained) }},
	kindGroupPaused:    {"groupPaused", func() Event { return new(GroupPaused) }},
	kindReserved:       {"reserved", func() Event { return new(Reserved) }},
	kindKeySet:         {"keySet", func() Event { return new(RowSet) }},
	kindKeyGone:        {"keyGone", func() Event { return new(RowGone) }},
	kindVersionsUsed:   {"versionsUsed", func() Event { return new(VersionsUsed) }},
	kindSwitches:       {"switchesSet", func() Event { return new(SwitchesSet) }},
	kindTimerSet:       {"timerSet", func() Event { return new(TimerSet) }},
	kindTimerGone:      {"timerGone", func() Event { return new(TimerGone) }},
	kindMetadataSet:    {"metadataSet", func() Event { return new(MetadataSet) }},
	kindCursorGone:     {"cursorGone", func() Event { return new(CursorGone) }},
	kindClockStepped:   {"clockStepped", func() Event { return new(ClockStepped) }},
	kindFloorSet:       {"floorSet", func() Event { return new(FloorSet) }},
	kindMarkedTimerSet: {"markedTimerSet", func() Event { return &TimerSet{Timer{Named: true}} }}, // see decode
	kindFlowSet:        {"flowSet", func() Event { return new(FlowSet) }},
	kindFlowGone:       {"flowGone", func() Event { return new(FlowGone) }},
	kindFlowKeySet:     {"flowKeySet", func() Event { return new(FlowKeySet) }},
	kindOptionEndsSet:  {"termEndsSet", func() Event { return new(OptionEndsSet) }},
	kindQueueAnnotated: {"queueAnnotated", func() Event { return new(QueueAnnotated) }},
	kindObjectSet:      {"objectSet", func() Event { return new(ObjectSet) }},
	kindObjectRuns:     {"objectRuns", func() Event { return new(ObjectRuns) }},
	kindObjectsPurged:  {"objectsPurged", func() Event { return new(ObjectsPurged) }},
	kindObjectGone:     {"objectGone", func() Event { return new(ObjectGone) }},
	kindColdRunsSet:    {"coldRunsSet", func() Event { return new(ColdRunsSet) }},
	kindGroupFiltered:  {"groupFiltered", func() Event { return new(GroupFiltered) }},
	kindJobsSet:        {"jobsSet", func() Event { return new(JobsSet) }},
	kindAnnotationSet:  {"noteSet", func() Event { return new(AnnotationSet) }},
	kindAnnotationGone: {"noteGone", func() Event { return new(AnnotationGone) }},
	kindFirstOffsetSet: {"firstOffsetSet", func() Event { return new(FirstOffsetSet) }},
	kindHashedTimerSet: {"hashedTimerSet", func() Event { return &TimerSet{Timer{JobHash: 1}} }}, // see decode
	kindEndsRecorded:   {"endsRecorded", func() Event { return new(EndsRecorded) }},
	kindReadersSet:     {"readersSet", func() Event { return new(ReadersSet) }},
	kindGroupRenamed:   {"groupRenamed", func() Event { return new(GroupRenamed) }},
	kindRunSet:         {"runSet", func() Event { return new(RunSet) }},
	kindRunGone:        {"runGone", func() Event { return new(RunGone) }},
}

// newEvent returns an empty event of a kind, or nil if the kind is unknown.
func newEvent(kind byte) Event {
	if kind == 0 || int(kind) >= len(eventKinds) {
		return nil
	}
	return eventKinds[kind].new()
}

// DecodeEvent decodes bytes that hold one event. It returns nil if their kind is no event.
func DecodeEvent(raw []byte) (Event, error) {
	d := codec.Decoder{Buf: raw}
	ev := newEvent(d.Byte())
	if ev != nil {
		ev.decode(&d)
	}
	return ev, d.Err
}

// EventName returns the name that queend dump prints for an event.
func EventName(ev Event) string {
	var e codec.Encoder
	ev.encode(&e)
	return eventKinds[e.Buf[0]].name
}

// QueueSet creates a queue or replaces its options and labels.
type QueueSet struct {
	ID        queend.QueueID `dump:"id"`
	UUID      queend.ID      `dump:"uuid"`
	Tenant    queend.ID      `dump:"tenant"`
	Name      string         `dump:"name"`
	Created   int64          `dump:"created"`
	Namespace string         `dump:"namespace"`
	Task      string         `dump:"task"`
	Implicit  bool           `dump:"implicit"`
	Options   Options        `dump:"opts"`
}

func (v *QueueSet) encode(e *codec.Encoder) {
	e.Byte(kindQueueSet)
	e.Uint(uint64(v.ID))
	e.ID(v.UUID)
	e.ID(v.Tenant)
	e.Text(v.Name)
	e.Int(v.Created)
	e.Text(v.Namespace)
	e.Text(v.Task)
	e.Bool(v.Implicit)
	v.Options.encode(e)
}

func (v *QueueSet) decode(d *codec.Decoder) {
	v.ID = queend.QueueID(d.Uint())
	v.UUID = d.ID()
	v.Tenant = d.ID()
	v.Name = d.Text()
	v.Created = d.Int()
	v.Namespace = d.Text()
	v.Task = d.Text()
	v.Implicit = d.Bool()
	v.Options.decode(d)
}

// QueueGone removes a queue with everything in it.
type QueueGone struct {
	ID queend.QueueID `dump:"id"`
}

func (v *QueueGone) encode(e *codec.Encoder) { e.Byte(kindQueueGone); e.Uint(uint64(v.ID)) }
func (v *QueueGone) decode(d *codec.Decoder) { v.ID = queend.QueueID(d.Uint()) }

// PartitionNew creates an empty partition. An internal one holds the dead letters of its queue.
type PartitionNew struct {
	ID       queend.PartitionID `dump:"id"`
	Queue    queend.QueueID     `dump:"queue"`
	UUID     queend.ID          `dump:"uuid"`
	Name     string             `dump:"name"`
	Created  int64              `dump:"created"`
	Internal bool               `dump:"internal"`
}

func (v *PartitionNew) encode(e *codec.Encoder) {
	e.Byte(kindPartitionNew)
	e.Uint(uint64(v.ID))
	e.Uint(uint64(v.Queue))
	e.ID(v.UUID)
	e.Text(v.Name)
	e.Int(v.Created)
	e.Bool(v.Internal)
}

func (v *PartitionNew) decode(d *codec.Decoder) {
	v.ID = decodePartitionID(d)
	v.Queue = queend.QueueID(d.Uint())
	v.UUID = d.ID()
	v.Name = d.Text()
	v.Created = d.Int()
	v.Internal = d.Bool()
}

// PartitionGone removes a partition (R94).
type PartitionGone struct {
	ID queend.PartitionID `dump:"id"`
}

func (v *PartitionGone) encode(e *codec.Encoder) { e.Byte(kindPartitionGone); e.Uint(uint64(v.ID)) }
func (v *PartitionGone) decode(d *codec.Decoder) { v.ID = queend.PartitionID(d.Uint()) }

// GroupSet registers a group on a queue or replaces its registration.
type GroupSet struct {
	ID         queend.GroupID     `dump:"id"`
	Queue      queend.QueueID     `dump:"queue"`
	Name       string             `dump:"name"`
	Created    int64              `dump:"created"`
	Mode       string             `dump:"mode"`
	Conflation bool               `dump:"conflation"`
	Seed       int64              `dump:"seed"`
	Start      int64              `dump:"start"`
	SeedMax    queend.PartitionID `dump:"seedMax"`
	Popped     bool               `dump:"popped"`
}

func (v *GroupSet) encode(e *codec.Encoder) {
	e.Byte(kindGroupSet)
	e.Uint(uint64(v.ID))
	e.Uint(uint64(v.Queue))
	e.Text(v.Name)
	e.Int(v.Created)
	e.Text(v.Mode)
	e.Bool(v.Conflation)
	e.Int(v.Seed)
	e.Int(v.Start)
	e.Uint(uint64(v.SeedMax))
	e.Bool(v.Popped)
}

func (v *GroupSet) decode(d *codec.Decoder) {
	v.ID = queend.GroupID(d.Uint())
	v.Queue = queend.QueueID(d.Uint())
	v.Name = d.Text()
	v.Created = d.Int()
	v.Mode = d.Text()
	v.Conflation = d.Bool()
	v.Seed = d.Int()
	v.Start = d.Int()
	v.SeedMax = queend.PartitionID(d.Uint())
	v.Popped = d.Bool()
}

// GroupGone removes a group with its cursors. To keep the registration, the same record adds a
// GroupSet with a new number (R45).
type GroupGone struct {
	ID queend.GroupID `dump:"id"`
}

func (v *GroupGone) encode(e *codec.Encoder) { e.Byte(kindGroupGone); e.Uint(uint64(v.ID)) }
func (v *GroupGone) decode(d *codec.Decoder) { v.ID = queend.GroupID(d.Uint()) }

// LabelSet registers a discovery label, or removes it if Gone is set.
type LabelSet struct {
	LabelKey
	Mode       string `dump:"mode"`
	Conflation bool   `dump:"conflation"`
	Seed       int64  `dump:"seed"`
	Gone       bool   `dump:"gone"`
}

func (v *LabelSet) encode(e *codec.Encoder) {
	e.Byte(kindLabelSet)
	e.ID(v.Tenant)
	e.Text(v.Namespace)
	e.Text(v.Task)
	e.Text(v.Group)
	e.Text(v.Mode)
	e.Bool(v.Conflation)
	e.Int(v.Seed)
	e.Bool(v.Gone)
}

func (v *LabelSet) decode(d *codec.Decoder) {
	v.Tenant = d.ID()
	v.Namespace = d.Text()
	v.Task = d.Text()
	v.Group = d.Text()
	v.Mode = d.Text()
	v.Conflation = d.Bool()
	v.Seed = d.Int()
	v.Gone = d.Bool()
}

// Pushed appends messages to a partition. They all get the record's timestamp. Raw holds Count
// messages as codec.AppendMessage encodes them.
type Pushed struct {
	Partition  queend.PartitionID
	First      queend.Offset
	Count      int
	Raw        []byte
	hasOptions bool // one of the messages has; set by decode
}

// AppendPushed encodes a Pushed event without its n messages, which the caller must append.
func AppendPushed(e *codec.Encoder, partition queend.PartitionID, first queend.Offset, n int) {
	e.Byte(kindPushed)
	e.Uint(uint64(partition))
	e.Offset(first)
	e.Uint(uint64(n))
}

// PushedBytes returns what AppendPushed adds.
func PushedBytes(partition queend.PartitionID, first queend.Offset, n int) int {
	return 1 + codec.UintBytes(uint64(partition)) + codec.UintBytes(2*uint64(first)) + codec.UintBytes(uint64(n))
}

func (v *Pushed) encode(e *codec.Encoder) {
	AppendPushed(e, v.Partition, v.First, v.Count)
	e.Buf = append(e.Buf, v.Raw...)
}

func (v *Pushed) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.First = d.Offset()
	v.Count = d.Count(18)
	before, hasOptions := d.Buf, false
	for i := 0; i < v.Count && d.Err == nil; i++ {
		hasOptions = hasOptions || codec.NextHasOptions(d)
		codec.SkipMessage(d)
	}
	v.Raw, v.hasOptions = d.Since(before), hasOptions
}

// LogStart raises the first retained offset of a partition.
type LogStart struct {
	Partition queend.PartitionID `dump:"partition"`
	Start     queend.Offset      `dump:"start"`
}

func (v *LogStart) encode(e *codec.Encoder) {
	e.Byte(kindLogStart)
	e.Uint(uint64(v.Partition))
	e.Offset(v.Start)
}

func (v *LogStart) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Start = d.Offset()
}

// DeadLettered files a dead letter. The same record has pushed its message to the queue's
// dead-letter partition, at offset StoredAt.
type DeadLettered struct {
	ID        queend.ID          `dump:"id"`
	Queue     queend.QueueID     `dump:"queue"`
	Group     string             `dump:"group"`
	Partition queend.PartitionID `dump:"partition"`
	Offset    queend.Offset      `dump:"offset"`
	StoredAt  queend.Offset      `dump:"at"`
}

func (v *DeadLettered) encode(e *codec.Encoder) {
	e.Byte(kindDeadLetter)
	e.ID(v.ID)
	e.Uint(uint64(v.Queue))
	e.Text(v.Group)
	e.Uint(uint64(v.Partition))
	e.Offset(v.Offset)
	e.Offset(v.StoredAt)
}

func (v *DeadLettered) decode(d *codec.Decoder) {
	v.ID = d.ID()
	v.Queue = queend.QueueID(d.Uint())
	v.Group = d.Text()
	v.Partition = queend.PartitionID(d.Uint())
	v.Offset = d.Offset()
	v.StoredAt = d.Offset()
}

// DeadLetterGone removes a dead letter.
type DeadLetterGone struct {
	ID queend.ID `dump:"id"`
}

func (v *DeadLetterGone) encode(e *codec.Encoder) { e.Byte(kindDeadLetterGone); e.ID(v.ID) }
func (v *DeadLetterGone) decode(d *codec.Decoder) { v.ID = d.ID() }

// FlagsSet sets the maintenance switches.
type FlagsSet struct {
	Maintenance    bool `dump:"maintenance"`
	PopMaintenance bool `dump:"popMaintenance"`
}

func (v *FlagsSet) encode(e *codec.Encoder) {
	e.Byte(kindFlags)
	e.Bool(v.Maintenance)
	e.Bool(v.PopMaintenance)
}

func (v *FlagsSet) decode(d *codec.Decoder) {
	v.Maintenance = d.Bool()
	v.PopMaintenance = d.Bool()
}

// SpoolPosition is how far the files of an old spool were drained: all files before File, and File up to
// Offset. It changes in the same record that stores the drained messages, so none is pushed twice
// or skipped, whatever the dedup window.
type SpoolPosition struct {
	File   uint64 `dump:"file"`
	Offset int64  `dump:"pos"` // in bytes
}

// SpoolDrained sets the spool position. Only versions up to 0.4.0 have logged it.
type SpoolDrained struct{ SpoolPosition }

func (v *SpoolDrained) encode(e *codec.Encoder) {
	e.Byte(kindSpoolDrained)
	e.Uint(v.File)
	e.Int(v.Offset)
}

func (v *SpoolDrained) decode(d *codec.Decoder) {
	v.File = d.Uint()
	v.Offset = d.Int()
}

// decodePartitionID reads the number of a new partition, which must fit into a PartitionIndex.
func decodePartitionID(d *codec.Decoder) queend.PartitionID {
	id := queend.PartitionID(d.Uint())
	if d.Err == nil && (id == 0 || id > maxPartitionID) {
		d.Fail(fmt.Sprintf("partition %d", id))
	}
	return id
}
