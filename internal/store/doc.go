// Package store keeps messages on disk and finds them again.
//
// A pushed message is first in the log and in its partition's tail in memory. A flush writes the
// tails to an immutable segment file, merges combine small files and drop expired data, and
// checkpoints allow the log to be deleted. A file is synced before the record that refers to it is
// written, and deleted only after the record that retires it is synced. Old messages may move on to objects, which are
// segment files in a bucket.
//
// Requests read through a [View], an [IDLookup] or a [MessageLoader], none of which reads the disk
// under the state lock. [Store.Recover] rebuilds the state at startup.
//
// The work in the background has a type for each kind, with its own lock: [Flusher], [Merger], [Checkpointer] and
// [IDIndex]. [Objects] reads and writes the objects.
//
// # Checkpoints
//
// A checkpoint counts only when every message up to its LSN is in synced segment files and it has been read back. The
// broker keeps two chains of checkpoints that share no file, and the log since the older one. At startup it loads the
// newest complete chain, replays the log after it, and checks that segments and tails cover every retained message.
// It changes nothing on disk before that check has passed. docs/results/durability-testing.md lists what a crash at
// each step leaves behind.
//
// # Duplicate detection
//
// Hashes and filters only select candidates, and the stored id decides, so the result is exact. A push looks for an
// id in up to three places:
//
//  1. A UUID, other than of the random version 4, that sorts above all UUIDs in its partition's window is new. This
//     settles time-ordered UUIDs without any index.
//  2. dedup.Index covers the flushed messages of all partitions. It asks the Bloom filter of each generation, and
//     reads one page of a file for each that does not rule the id out. While the disk has room, compactions leave at
//     most five generations. If the page is in the system's cache, a false positive does not take the push off the
//     event loop (IDLookup.LoadCached).
//  3. dedup.Table covers the tails.
//
// A queue enters the index only when its lookups have become expensive (IDIndex.RunIfDue). Until then step 2 asks the
// filter of each run in the segment files, as acks and reads by id always do. The index is therefore never needed for
// a correct result. It is not logged or recovered, and after an error the store simply discards it.
//
// # Terms
//
//   - merge: rewriting several segment files as fewer, without their unused bytes.
//   - join: a merge of many full files whose runs are short, into files that each cover a range of partitions.
//
// # Design
//
//   - A join that falls behind slows writes down. Flushes can add short runs faster than one goroutine joins them,
//     and each run takes memory. The surplus therefore counts against the write budget (internal/engine/joinlag.go).
//     While it does, merges rest less, and the join gets every second turn.
//   - Files of one age stay together. While there is enough memory and disk space, a large merge spans at most a
//     quarter of its messages' lifetime and leaves out what is about to expire, so that files expire whole
//     (lifetime.go).
//   - Orphaned files are moved to quarantine/, not deleted. A start that is wrong about what is garbage must not
//     destroy anything. Only an erasure empties it.
//
// # Where to start
//
//   - How a segment file is retired and deleted: Merger.RunIfDue in merge.go decides it, State.retireFile in
//     internal/state/applyfile.go removes it from the catalog, and segmentFiles.deleteRetired in files.go deletes it.
//   - How sound partitions leave a damaged file: salvage.go.
//   - How a request is charged for what it reads: View.decode in viewmemory.go, and Request.reserveForRoute in
//     api/internal/httpx/memory.go.
//   - How an offloaded message is read: Partition.Stored in internal/state/stored.go finds its run, fetcher.chunk in
//     chunkfetch.go waits for the bucket, and internal/queue/consume/popcold.go lets local messages pass.
//
// # Limits
//
//   - After a start, ids that do not rise with time are looked up in every run of their partition until the dedup
//     index has been built again.
//   - A build of the dedup index is outside the budget of background work. It uses up to two CPUs, because pushes to
//     its queue cost many times as much until it is done.
//   - Damage inside a segment file is found only when that part is read. Pops then serve the other partitions, and
//     the group stays at the damaged offset until an operator skips or seeks past it.
//   - A tail keeps the whole record of its messages in memory, but counts only them. Large riders beside small pushes
//     are therefore bounded by QUEEN_CHECKPOINT_MB, not by QUEEN_TAIL_MB.
package store
