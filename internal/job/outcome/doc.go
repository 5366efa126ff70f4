// Package outcome records how each job has ended, and finds those records again (docs/rules/job-rules.md).
//
// A cursor only shows that a group has passed a message. [Finish] is the one way to move it there, and adds the reason
// to the same record of the log. A passed message without such a record is therefore unknown, and never completed.
//
//	finish.go, ranges.go   Finish, and the entries for many messages at once
//	remove.go              the end of messages that are removed first
//	entry.go, key.go       the format of an entry, and the key under which it is found
//	write.go, read.go      appending and finding entries
//	names.go               which job has an id
//	unfinished.go          whether that is a timer or a message that is not over
//	history.go             the attempts and the log of a job
//	run.go                 the chunks of journals, and what is kept of a run
//	superseded.go          the messages that a run has left behind
//	release.go             the last message of a run, which other groups may get
//	notice.go              telling another queue of a failure
//	imported.go            the entries from another broker
//	restored.go            the messages that have come back after a purge
//	format6.go             the ends from before all were recorded
//
// # Design
//
//   - An [Entry] is a message in a hidden queue (state.OutcomeQueueKey). It is thereby flushed, indexed, replicated,
//     backed up and trimmed by the code for messages, and takes no memory of its own.
//   - An entry belongs to the address of a message, and not to its id, so a later job with that id inherits nothing.
//     An id leads to an address through the ids that its partition keeps, and after that through a name (names.go).
//   - A job with a result, a dead letter or the like has an entry of its own, in an outcome partition for its kind and
//     group, which a listing reads in order. All others share entries for ranges of offsets.
//   - In an ordered queue even an entry for each ack would be too dear. The cursor has the latest completed range
//     instead (state.Cursor.Completed), which becomes an entry only when the next one does not adjoin it.
package outcome
