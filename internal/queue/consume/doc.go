// Package consume implements pops, acks, leases, and the atomic steps that contain acks.
//
// A group's progress on a partition is one cursor, which also holds its lease and its retry count.
// Every request here computes new cursors under the state lock and logs them whole, so that replay
// decides nothing. A plan that needs messages or ids from disk notes that and writes nothing. The
// lock is then released for the read, and the request plans again, because the state may have changed.
//
// # Two kinds of delivery
//
// An ordered partition has one lease, and its acks are cumulative: completing a message completes all before it.
// Individual acks and receipts instead leave marks in the cursor, which claims pass over. On a parallel queue each job
// has a state of its own (state.Jobs), and a request logs only those that it changes.
//
// The kind belongs to a cursor, not to a queue, because a queue can be switched while leases are live (P11). So a
// request chooses for each partition, and then stays in the code of that kind:
//
//	to                           chosen in             ordered                 parallel
//	claim                        popClaim.prepare      orderedClaim            parallelClaim
//	ack                          ackPlan.settleLease   ackPlan.settleOrdered   jobAck
//	ack in a transaction         transaction.settle    ackPlan.ackTogether     jobAck
//	settle a receipt             receiptPlan.apply     the same                receiptPlan.applyToJob
//	extend, release, time out    findPart              batchLease              jobLease
//
// A pop records its choice in candidate.jobs, and a lease in leasePart.kind. Pops and acks use no interface, because a
// consumer that keeps up gets one message from each partition, and would pay for the dynamic calls with each message.
// Code that only reads a cursor need not choose: state.Cursor and delivery.Position answer for both kinds.
//
// # Pops
//
// A pop takes ready partitions from package delivery as candidates, and gives each one verdict. A popPlan runs the
// attempts, and has a part for each step:
//
//	popPicker      popClaim                 orderedClaim or parallelClaim
//	 collect  ->   prepare -> decide   ->   pass, then deliver, dead-letter, redrive, requeue or drop
//	    ^           ^   | load    |
//	    |           |   v         v
//	 popWait      popReader    popMemory
//
// popWait parks a pop that has found nothing, popReader reads without the lock, and popMemory shortens a batch to what
// the memory budget allows. A part may read the fields of another, but leaves changing them to that part's methods.
// Only the two kinds of claim set flags of the popClaim that they belong to.
//
//	pop.go, autopilot.go               popPlan: the attempts of a pop, and the size of its batch
//	register.go, subscription.go       the first pop of a group, and where the group starts
//	popwait.go, popfill.go             popWait: the deadline, the client, and waiting for a full batch
//	poppick.go, candidate.go           popPicker: taking partitions and putting them back
//	filterfill.go, jobshare.go         picking more of them for a filter, and again for a flow policy
//	popread.go, jobread.go             popReader: the reads of one pop, and those that the pops of jobs share
//	popcold.go                         serving local messages while the bucket is slow
//	popmemory.go                       popMemory: the memory for the response
//	verdict.go, claim.go               popClaim: the verdicts, and the record that carries them out
//	undecryptable.go                   holding back a message that no key decrypts
//	orderedselect.go, orderedclaim.go  orderedClaim: finding the next batch, and leasing its partition
//	filter.go, expiry.go               the messages that it passes, because they do not match or have expired
//	jobselect.go, jobclaim.go          parallelClaim: finding the next jobs, and leasing each
//	jobdamage.go                       the jobs that cannot be read
//	receive.go, repeatreceive.go       a pop whose messages are counted and timed one by one, and its repetition
//
// # Acks, leases and transactions
//
// An ack resolves transaction ids to offsets, and settles them.
//
//	ack.go, ackplan.go, batchids.go    an ack: finding the messages that it names
//	ackcold.go, ackfilter.go           the same while the bucket is slow, and for a group with a filter
//	settle.go, backoff.go              the cursor after an ack, retries and dead letters
//	repeatnack.go, workererrors.go     what a cursor remembers of a failure
//	results.go, cancels.go             the results and outcomes of jobs, and those that are cancelled
//	receipts.go                        completing the messages of a receive one by one
//	joback.go, joblease.go             acking single jobs, and the lease on them
//	lease.go, takeover.go              extending and releasing leases, and moving them after an election
//	leasepart.go                       what a lease holds in one partition, of either kind
//	runlimit.go, timeout.go            bounding a lease by maxRunSeconds, and failing its messages then
//	transaction.go, riders.go          acks and pushes in one record, with keys and timers
//	cycle.go, cycleack.go              the same for a stream processor
//	position.go, positionplan.go       setting cursors in such a record
//
// Both pops and acks use these:
//
//	caller.go, parsetime.go            checking the name of a worker, and reading a start time
//	spares.go                          reusing the memory that plans need for each partition
//	batch.go, poll.go                  acks and pops for the event loop, which must never block
//
// # Terms
//
//   - receive: a pop whose messages are counted, timed and completed one by one, each with a receipt.
//
// # Design
//
//   - A filter is evaluated at the claim, not at the push. Producers pay nothing for it, and no message is stored
//     twice. What does not match is marked as done in the cursor, so retries and dead letters need not know of
//     filters. The cost is that unexamined messages count as backlog.
package consume
