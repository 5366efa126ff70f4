// Package state is the broker's state machine: the entities (queues, partitions, groups, cursors,
// dead letters, rows and timers), the events that change them, and the snapshots that checkpoints store.
//
// It does no I/O, reads no clock and wakes no request. Applying the same records always gives the
// same state, so the live broker, recovery and the offline tools all use this code. Changes are
// reported to an [Observer].
//
// Fields are exported so that other packages can read them under the state lock. Only events may
// change the logged ones, which a test enforces. All times are in microseconds since 1970,
// on the steady clock (see [Clock]).
//
// On a single node, logical and local state still meet in a few places. Retention writes a logical and a local event
// in one record, a flush event can raise a partition's end during recovery, local records advance the last timestamp,
// and a checkpoint holds both kinds.
//
// # Terms
//
//   - implied cursor: the position of a group that has no cursor on a partition yet. It follows from the group's
//     start time, so that registering a group costs nothing per partition.
//   - mark: what a cursor knows of one message above it: that it is done, or how often it was received.
//   - span: consecutive jobs of a parallel queue that have the same state for a group. Only jobs that are not done
//     need one.
//   - handle: the partitionId that a pop gives a job, which also has its offset.
//   - packed: a dormant partition that is a record without pointers instead of an object.
//   - finished, busy: a partition that every active group has completed is counted in the sums of its queue; the
//     others are busy.
//   - reservation: messages that were replayed to one group, and that the cursors of all others pass over.
//   - annotation: of a queue, a text that another API keeps with it, such as an SQS tag. Of a job, its cancel or its
//     progress, which is kept in memory beside the cursors.
//   - label: a group's registration on every queue of a namespace or task.
//
// # Design
//
//   - Events and segment files refer to queues, partitions and groups by numbers that are never reused. What belongs
//     to a deleted one can therefore be discarded lazily. Dead letters and labels name their group, because they
//     outlive its registration.
//   - Dormant partitions are packed, and stay in memory. Apply therefore needs no I/O, and members need not agree on
//     what is packed. PartitionTable.Get unpacks one, and a weak pointer gives the same object to whoever has kept
//     it. Walks read copies, so they unpack nothing. Timers and sets have one entry for a page of 64 partitions.
//   - Rows and timers are immutable items of copy-on-write trees (state.Table). A checkpoint or a long read takes a
//     frozen copy in constant time, and reads it without the lock.
//
// # Where to start
//
//   - How offsets go on after an idle partition: State.FirstOffset in firstoffset.go.
//   - What a cursor knows of a message, under either kind of delivery: cursorkind.go.
//   - How a cursor passes messages without an ack: Cursor.Passed in cursormove.go.
//   - How a dormant partition is packed: State.Pack in packing.go, and Partition.Settle in finished.go takes it out
//     of the counts' walks.
//   - How versions and fencing tokens pass those that were lost: State.SkipLostVersions in row.go.
//
// # Limits
//
//   - Each partition in use is an object of its own, so that it can be packed. With 100,000 of them, a garbage
//     collection takes about 200 ms on two slow cores, and delays the requests of that time.
//   - Cold runs stay in memory too, and a checkpoint writes all of them for each partition that has changed.
package state
