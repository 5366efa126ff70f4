// Package timer schedules, cancels, lists and fires timers. A timer pushes one message when it is due,
// or one for each slot of a cron expression.
//
// Memory holds only a small [state.Timer]. The rest is its body: a [state.TimerBody] in a hidden
// queue, which is logged, flushed, compressed, backed up and replicated like any message.
//
// A firing reads the bodies without the state lock. Under the lock it checks that each timer is
// unchanged. One record then pushes the message and ends the timer, or moves it to its next slot. Each
// firing therefore happens exactly once, also across a crash or a race with a cancellation.
//
//	op.go, prepare.go, payload.go   operations, and preparing them before the lock is taken
//	call.go, cancelmany.go          scheduling and cancelling, alone or in a transaction
//	due.go                          finding the timers that are due, and waiting for the next
//	fire.go, firenow.go             firing them, and retrying after a refusal
//	cron.go, slots.go               recurring timers
//	body.go                         reading bodies
//	cleanup.go, compact.go          freeing the space of bodies that no timer uses
//	read.go, search.go              looking timers up
//	job.go                          what a firing or a cancel means for the job of a timer
//	run.go                          the same for a job with steps
//	unhashed.go                     the timers from before format 7
//
// Comments cite rules such as T6, which docs/rules/timer-rules.md defines.
//
// The body lies in a partition for the period in which the timer is due. Timers that are due together are then read
// together, and their space is freed by deleting the partition. One that is mostly cancelled timers is compacted
// earlier, by appending the others again.
package timer
