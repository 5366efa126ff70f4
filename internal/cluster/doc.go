// Package cluster replicates a broker over three or more processes with go.etcd.io/raft.
//
// The leader's broker works as on a single node: it applies a record at once, and responds when the
// record is durable. Here that means committed by a majority. Memory is therefore ahead of the log,
// and losing the lead is treated like a crash: the broker is retired, and a new one is loaded from
// the last checkpoint and the committed entries. Followers apply committed records only.
//
// A [core] holds all decisions of a member. It has no goroutine, timer or connection of its own, so
// a simulation can drive it from a seed. A [Node] gives it real ones. The core steps Raft (core.go),
// writes its log (disk.go, storage.go), and tells others how the member is (reports.go, view.go). All
// else is done by its parts, which work on one [shared] state. Each uses only parts above it:
//
//	peers      what is known of the other members            peers.go, pace.go
//	readAhead  the entries for a follower that is behind     catchup.go
//	wallClock  the time of the majority                      clock.go
//	room       doing without a full or hung member           room.go
//	handover   passing the lead on                           handover.go
//	sender     sending snapshots                             snapshotsend.go
//	receiver   receiving them, and finding the space         snapshot.go, space.go, release.go
//	cleaner    deleting log and old files                    cleanup.go
//	fitness    this member's own trouble                     fitness.go
//	bucket     who can read offloaded messages               bucket.go
//	erasures   who has scrubbed erased data from its files   erasure.go
//	guards     when a member must not vote or lead           guards.go, damage.go
//	changes    who belongs to the cluster                    changes.go, admission.go, operator.go
//	keeper     the life of the broker, and its entries       tenure.go, propose.go, stream.go
//
// Comments cite rules such as CL3, which docs/rules/cluster-rules.md defines.
//
// # Where to start
//
//   - How a member is found to be sick, and is done without: fitness.trouble and fitness.handOverIfUnfit in
//     fitness.go, and room.spares in room.go; problemOf in api/internal/adminapi/raft.go puts it into /health.
//   - How the members' settings are compared: Config.shared in internal/config/shared.go, and core.differences in
//     settings.go.
package cluster
