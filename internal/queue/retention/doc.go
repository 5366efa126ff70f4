// Package retention removes expired messages (R90 to R92), ids that are too old for duplicate
// detection and acks (R85), expired dead letters, and idle partitions (R94). [Capacity] limits the backlog of a queue,
// and [LossCounter] counts what either removes before it was consumed.
//
// A round examines only listed partitions. A partition is listed when the timer of its page finds it due,
// or when a group that held it back has moved. A change of a queue's groups or options walks that queue.
// Removing messages only logs a new first offset; the store frees their bytes in a later merge.
//
// # Design
//
//   - Retention moves each partition's start, and logs no cutoff for a queue. Counts and positions then need no
//     timestamps. It visits partitions in the order of their memory, and keeps the next few timestamps of each, so
//     most removals read nothing.
//   - A message expires when a claim finds it too old. No index by expiry is needed, and each group decides for
//     itself. The cost is that it counts as backlog until then, so a limited queue that fills up has its lifetimes
//     read in the background (capacityexpiry.go).
package retention
