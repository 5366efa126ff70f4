// Package crash checks that a power cut at any moment loses no acknowledged data. It contains
// only tests, which need Linux.
//
// A broker in a child process works on a FUSE file system that the test serves. The file system
// records every change and every sync, in order; each of them is a step. For a cut after any
// step, the test then builds images of what a real disk could hold: everything that was synced,
// plus none, all, torn pieces or a random subset of the rest. It opens each image with a new
// broker and compares the contents with the responses sent before the cut.
//
// The cuts follow every step of a script of all kinds of requests, in each QUEEN_FSYNC mode, and
// every step of the recoveries after them. Tiny limits keep flushes, merges and checkpoints
// running throughout. Both writers of the log are tested, and a recovery may use the other one.
// Concurrent load is also cut at random moments, with some files syncing
// slowly, and then continues from one of the images.
//
// An image must hold each acknowledged message once, at its offset, with its bytes and in request
// order. Acked messages must not be delivered again, dead letters must be complete and unique,
// repeated pushes must be duplicates, pushes and transactions must be atomic, pauses, purges and
// replays to one group must hold, and the offline check must find
// no damage. In the weaker sync modes this applies to the responses that a sync
// of the log has covered. Other writes may be lost, but only as a suffix of the log.
//
// An image must also hold each acknowledged row, permit and timer. A timer has either fired once or
// is pending with its body, which a compaction may have moved. A transaction with riders and a stream
// cycle are whole or absent, and no version of a row is given out twice. A flow policy has its
// acknowledged overrides, pauses and leases, and an empty bucket. Messages keep their priorities and
// lifetimes, and each expired one becomes a dead letter once. A message that was completed with its receipt
// stays so and completes no other. A send and its key, and the two halves of a redrive, are whole or absent.
// A group keeps its filter, and what that has passed. Each job of a parallel queue keeps its lease, its delay and its
// counts, also if the cut interrupts the switch to parallel delivery. Cancels, progress, logs, results, retries,
// timeouts and replacements are whole or absent, and each job reads as it has ended. An erasure that has begun
// ends by itself, spares the neighbours, and leaves its data in no file. Steps, suspensions, events, children,
// restarts and retries from a step are whole or absent too. No wake is lost, each child is reported to its parent once,
// and a cancel reaches all descendants.
//
// A broker with a bucket is cut in each mode too, while it ships its log, makes bases and deletes them. The next one
// must continue the timeline without a fork or a gap, and a restore must give its state. It also offloads messages,
// and rewrites and deletes an object. Every retained message must stay readable, and no object may be left unknown.
//
// A start that moves the spool files of an earlier version into the log is cut after every step, and each of its disk
// operations fails once. The next start must have every record once and in order.
//
// The tests also make each disk operation fail once with an I/O error, and fill the disk at each
// step. A failed write is half done, and the data of a failed sync never becomes durable, even if
// a later sync succeeds. Writes also fail behind the kernel's write-back cache, which reports the
// error only once. A failure in the log must end the process with exit code 5. The broker must
// report any other error, except that of a stat or of closing a file that it only read, and
// recover without a restart. The data it leaves is checked in the same way.
//
// One test kills the real program under load, and always runs. The others need root and /dev/fuse, and run only
// with QUEEND_CRASH=1:
//
//	make test-full SUITE=crash  # every step, then CRASH_TIME of concurrent load
//	make test SUITE=crash       # a sample of the steps, about a minute
//
// CRASH_SEED sets the random seed, CRASH_OUT names a directory for images that fail a check,
// and CRASH_LOG=1 sends the brokers' logs to standard error.
//
// The process that serves the file system must never open a file on it. If it does, it hangs on
// exit and cannot be killed.
package crash
