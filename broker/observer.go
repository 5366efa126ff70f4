package broker

import (
	"queend"
	"queend/index"
)

// observer receives the changes that events make, so that delivery, retention and metrics
// can follow them without the state knowing of these. Its methods run in the middle of an
// event, under the state lock. They must not block or apply a record.
//
// Replay runs without an observer. Whatever an observer keeps must therefore be derivable
// from the state, because that is how it is rebuilt after a restart.
type observer interface {
	// QueueChanging comes before a queue's options or labels change, and before it is
	// deleted. QueueChanged comes after it was created or changed.
	QueueChanging(*queue)
	QueueChanged(*queue)

	// PartitionChanging comes before every change of a partition. PartitionRemoving comes
	// while the partition still has its cursors.
	PartitionAdded(*partition)
	PartitionChanging(*partition)
	PartitionRemoving(*partition)

	// Appended reports n new messages. Trimmed reports that the first retained offset
	// has moved up from an offset.
	Appended(p *partition, n int)
	Trimmed(p *partition, from queend.Offset)

	GroupChanged(g *group, isNew bool)
	GroupRemoving(*group)
	LabelAdded(*label)
	LabelRemoved(*label)

	// CursorChanged reports that cur has replaced old, which is nil if there was none.
	CursorChanged(p *partition, g *group, old, cur *cursor)

	DeadLetterAdded(*deadLetter)
	DeadLetterRemoved(*deadLetter)
	FlagsChanged()
}

// fileObserver receives the changes of the local state, under the same conditions as an
// observer. It is also set during replay, which retires files again.
type fileObserver interface {
	RunDropped(*index.Run)
	FileRetired(queend.FileID)
}

// noObserver ignores every change.
type noObserver struct{}

func (noObserver) QueueChanging(*queue)                               {}
func (noObserver) QueueChanged(*queue)                                {}
func (noObserver) PartitionAdded(*partition)                          {}
func (noObserver) PartitionChanging(*partition)                       {}
func (noObserver) PartitionRemoving(*partition)                       {}
func (noObserver) Appended(*partition, int)                           {}
func (noObserver) Trimmed(*partition, queend.Offset)                  {}
func (noObserver) GroupChanged(*group, bool)                          {}
func (noObserver) GroupRemoving(*group)                               {}
func (noObserver) LabelAdded(*label)                                  {}
func (noObserver) LabelRemoved(*label)                                {}
func (noObserver) CursorChanged(*partition, *group, *cursor, *cursor) {}
func (noObserver) DeadLetterAdded(*deadLetter)                        {}
func (noObserver) DeadLetterRemoved(*deadLetter)                      {}
func (noObserver) FlagsChanged()                                      {}
func (noObserver) RunDropped(*index.Run)                              {}
func (noObserver) FileRetired(queend.FileID)                          {}
