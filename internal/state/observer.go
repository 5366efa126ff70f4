package state

import (
	"queend"
	"queend/index"
)

// Observer receives the changes that events make, so that delivery, retention and metrics
// can follow them without the state knowing of these. Its methods run in the middle of an
// event, under the state lock. They must not block or apply a record.
//
// Replay runs without an observer. Apart from metrics, whatever an observer keeps must therefore
// be derivable from the state, because that is how it is rebuilt after a restart.
type Observer interface {
	// QueueChanging comes before a queue's options or labels change, and before it is
	// deleted. QueueChanged comes after it was created or changed.
	QueueChanging(*Queue)
	QueueChanged(*Queue)
	// FirstAnnotated reports that a queue without annotations has got some.
	FirstAnnotated(*Queue)

	// PartitionChanging comes before every change of a partition. PartitionRemoving comes
	// while the partition still has its cursors.
	PartitionAdded(*Partition)
	PartitionChanging(*Partition)
	PartitionRemoving(*Partition)

	// PartitionPacking comes outside any event, when a partition has become dormant.
	PartitionPacking(*Partition)

	// Appended reports n new messages. Trimmed reports that the first retained offset
	// has moved up from an offset.
	Appended(p *Partition, n int)
	Trimmed(p *Partition, from queend.Offset)

	// Offloaded reports that Partition.LocalStart has risen, because messages are now in an object.
	Offloaded(*Partition)

	// Reserved reports that the newest messages of a partition are for one group only, or that one no longer is.
	Reserved(*Partition)

	GroupChanged(g *Group, isNew bool)
	GroupRemoving(*Group)
	LabelAdded(*Label)
	LabelRemoved(*Label)

	// FlowChanged reports a new or replaced flow policy, and FlowKeyChanged the settings of one of its keys.
	FlowChanged(*Flow)
	FlowKeyChanged(f *Flow, key string)
	FlowRemoved(*Flow)

	// CursorChanged reports that cur has replaced old. Either is nil for an implied cursor. The
	// time of the change is p.LastUse; State.LastTimestamp is still that of the previous record.
	CursorChanged(p *Partition, g *Group, old, cur *Cursor)

	// SpanSplit and SpansReplaced report the steps of a JobsSet, during which the cursor is not valid. span covers the
	// replaced ones, and is nil if they are done. JobsChanged ends the event, and counts the finished jobs.
	SpanSplit(p *Partition, g *Group, whole, left, right *JobSpan)
	SpansReplaced(p *Partition, g *Group, replaced []*JobSpan, span *JobSpan)
	JobsChanged(p *Partition, g *Group, changes []JobSpan, finished int64)

	// Cancelled reports a new annotation of Cancellation.
	Cancelled(*AnnotationKey)

	// RunPlaced reports that a run is at another message than before.
	RunPlaced(*Run)

	DeadLetterAdded(*DeadLetter)
	DeadLetterRemoved(*DeadLetter)
	FlagsChanged()

	// TimerAdded reports a new or replaced timer.
	TimerAdded(*Timer)
	TimerRemoved(Key)
	ClockStepped()
}

// FileObserver receives the changes of the local state, under the same conditions as an
// observer. It is also set during replay, which retires files again.
type FileObserver interface {
	RunDropped(*index.Run)
	FileRetired(queend.FileID)
}

// noObserver ignores every change.
type noObserver struct{}

func (noObserver) QueueChanging(*Queue)                               {}
func (noObserver) QueueChanged(*Queue)                                {}
func (noObserver) FirstAnnotated(*Queue)                              {}
func (noObserver) PartitionAdded(*Partition)                          {}
func (noObserver) PartitionChanging(*Partition)                       {}
func (noObserver) PartitionRemoving(*Partition)                       {}
func (noObserver) PartitionPacking(*Partition)                        {}
func (noObserver) Appended(*Partition, int)                           {}
func (noObserver) Trimmed(*Partition, queend.Offset)                  {}
func (noObserver) Offloaded(*Partition)                               {}
func (noObserver) Reserved(*Partition)                                {}
func (noObserver) GroupChanged(*Group, bool)                          {}
func (noObserver) GroupRemoving(*Group)                               {}
func (noObserver) LabelAdded(*Label)                                  {}
func (noObserver) LabelRemoved(*Label)                                {}
func (noObserver) FlowChanged(*Flow)                                  {}
func (noObserver) FlowKeyChanged(*Flow, string)                       {}
func (noObserver) FlowRemoved(*Flow)                                  {}
func (noObserver) CursorChanged(*Partition, *Group, *Cursor, *Cursor) {}
func (noObserver) DeadLetterAdded(*DeadLetter)                        {}
func (noObserver) DeadLetterRemoved(*DeadLetter)                      {}
func (noObserver) Cancelled(*AnnotationKey)                           {}
func (noObserver) RunPlaced(*Run)                                     {}
func (noObserver) FlagsChanged()                                      {}
func (noObserver) TimerRemoved(Key)                                   {}
func (noObserver) TimerAdded(*Timer)                                  {}
func (noObserver) ClockStepped()                                      {}
func (noObserver) RunDropped(*index.Run)                              {}
func (noObserver) FileRetired(queend.FileID)                          {}

func (noObserver) SpanSplit(_ *Partition, _ *Group, _, _, _ *JobSpan)     {}
func (noObserver) SpansReplaced(*Partition, *Group, []*JobSpan, *JobSpan) {}
func (noObserver) JobsChanged(*Partition, *Group, []JobSpan, int64)       {}
