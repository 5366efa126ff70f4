// Package consume implements pops, acks, leases, and the atomic steps that contain acks.
//
// A group's progress on a partition is one cursor, which also holds its lease and its retry count.
// Every request here computes new cursors under the state lock and logs them whole, so that replay
// decides nothing. A plan that needs messages or ids from disk notes that and writes nothing. The
// lock is then released for the read, and the request plans again, because the state may have changed.
//
// A pop takes ready partitions from package delivery as candidates, and gives each one verdict:
//
//	collect -> prepare -> decide -> pass -> deliver, dead-letter, redrive, requeue or drop
//	            ^   | load
//	            read, without the lock
//
// An ack resolves transaction ids to offsets, and settles them. Acks are cumulative: completing
// a message completes all before it in its partition. Individual acks and receipts instead leave marks in
// the cursor, which claims pass over. On a parallel queue each job has a state of its own (state.Jobs), and a request
// logs only those that it changes.
//
//	pop.go, popfill.go, autopilot.go   a pop: claiming or waiting, and the size of its batch
//	candidate.go, verdict.go           the next messages of one partition, and what to do with them
//	claim.go                           collecting candidates, and carrying out their verdicts
//	popread.go, popmemory.go           reading their messages, and the memory for that
//	popcold.go, ackcold.go             serving local messages while the bucket is slow
//	filter.go, filterfill.go           the messages that match a group's filter (for acks, ackfilter.go)
//	expiry.go                          messages with a lifetime
//	register.go, subscription.go       the first pop of a group, and where the group starts
//	ack.go, ackplan.go, batchids.go    an ack: finding the messages that it names
//	settle.go, backoff.go              the cursor after an ack, retries and dead letters
//	repeatnack.go, workererrors.go     what a cursor remembers of a failure
//	results.go, cancels.go             the results and outcomes of jobs, and those that are cancelled
//	receive.go, receipts.go            a pop whose messages are counted, timed and completed one by one
//	repeatreceive.go                   repeating such a pop after its response was lost
//	jobselect.go, jobclaim.go          the verdict and the claim for the jobs of a parallel queue
//	jobread.go, jobshare.go            the reads that their pops share, and the pops that their keys share
//	jobdamage.go                       the jobs that cannot be read
//	joback.go, joblease.go             acking, extending and releasing single jobs
//	lease.go, takeover.go              extending and releasing leases, and moving them after an election
//	runlimit.go, timeout.go            bounding a lease by maxRunSeconds, and failing its messages then
//	transaction.go, riders.go          acks and pushes in one record, with keys and timers
//	cycle.go, cycleack.go              the same for a stream processor
//	position.go, positionplan.go       setting cursors in such a record
//	caller.go, parsetime.go            checking the name of a worker, and reading a start time
//	spares.go                          reusing the memory that plans need for each partition
//	batch.go, poll.go                  acks and pops for the event loop, which must never block
package consume
