// Package inspect tells an operator why messages do or do not move: the state of each partition for
// a group, the leases and workers, a diagnosis in words, and the backlog for metrics.
//
// [Queries] serves the other requests that only read, and [Telemetry] keeps traces, history and the audit trail.
//
// [Service] logs nothing. A request walks over the partitions in short holds of the state lock and
// judges them from memory (see standing), keeps only the few that it will show, and reads the disk
// for those. Like any listing, a result is therefore not a snapshot. Times are in microseconds.
//
// # Where to start
//
//   - How a stuck queue is explained: Service.judge in standing.go for one partition, and evidence.findings in
//     findings.go for the sentences.
//
// # Limits
//
//   - The backlog of a group is not counted as messages come and go, which would slow down every push. A diagnosis
//     and the gauges each walk over the busy partitions, so the gauges of a very large backlog are a scrape or two
//     old. A sorted page of partitions walks over all.
//   - A crash loses the last minute or two of the traffic history. The time to read the history grows with the days
//     and the busy queues that it covers.
package inspect
