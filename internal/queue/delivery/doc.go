// Package delivery decides which partitions are ready for which group, and wakes the pops that
// wait for them. Nothing polls, and the cost of a pop does not depend on the number of partitions.
//
// Each group has a [ReadyQueue] of partitions. A push, an ack, a seek or a timer adds a partition
// through [Dispatcher.UpdateReadiness], and a pop takes from the front. A pop that finds nothing
// parks in the same hold of the lock, so it cannot miss a push. For each ready partition the
// oldest parked pop is woken, unless one with room for it is on its way.
//
// Nothing here is logged. It is derived from the state and rebuilt after a restart, and a pop
// checks against the state whatever it takes from here.
//
//	observe.go                        following the changes of the state
//	position.go                       where a group stands in a partition, under either kind of delivery
//	readiness.go, readyqueue.go       whether a partition is ready, and the order of those that are
//	take.go                           how a pop takes one
//	policy.go, offer.go, pinned.go    groups with a flow policy or priorities, and waking their pops
//	reads.go                          the reads from disk during which a partition is in no ready queue
//	hint.go                           what pops have read from disk about one that is not
//	alarms.go, pause.go               looking again when a delay, the lease of a job or a pause ends
//	waiter.go, fetchwaiters.go        parked pops and fetches
//	labels.go                         pops that discover their queues
//	leases.go, leaseends.go           the partitions that each lease holds, and looking again when it ends
//	isolation.go, trials.go           keeping apart the messages that may crash their workers
//	suspectline.go                    the order in which those take turns
//	jobindex.go, jobobserve.go        the open jobs of a parallel queue, by their times and leases
//	jobsupply.go, jobtrials.go        which jobs are deliverable
//	jobroom.go, jobcounts.go          the bound of open jobs, and their numbers
//	jobunion.go                       the jobs that any group has yet to complete
//	jobrewrite.go, jobdamage.go       changing all open jobs of a group, and reporting damaged ones
//	workers.go, failures.go           what the diagnosis knows of workers and their failures
//	moves.go, ackrate.go              how cursors have moved, and how fast acks come
//	recent.go                         the bounded map that keeps those from growing
//
// # Design
//
//   - Token buckets are not logged. Logging them would add a write to every claim. After a start or a change of
//     leader they fill from empty, which can delay messages but never exceeds a rate.
package delivery
