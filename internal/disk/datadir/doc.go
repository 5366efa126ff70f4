// Package datadir locks a data directory, checks its format and provides durable file operations.
// A data directory contains:
//
//	LOCK  FORMAT  OWNER  wal/  checkpoints/  segments/<n>.seg  dedup/  quarantine/
//	cold/<n>.seg  cache/
//
// Numbers in names have 20 digits. The process that uses the directory holds a lock on LOCK, and
// FORMAT has the version of the whole layout. The directory of a cluster member has a layout of its
// own (see [MemberDir]). It contains one like the above, with journal/ in place of wal/.
//
// Each format is drawn in the source file that writes it. Every file that outlives the process has a magic number, a
// version and CRC-32C checksums, and an unknown version is reported as such, not as damage.
//
//	wal/                     log/group.go, log/mark.go, log/spares.go
//	segments/, cold/         segment/format.go; cold/ has objects from a backup file, until the bucket has them
//	checkpoints/             checkpointfile.go, internal/state/snapshot.go
//	dedup/, cache/           dedup/generation.go, internal/store/chunkcache.go; only their process reads them
//	spool/                   internal/queue/produce/spoololdfiles.go; a start moves these into the log
//	LOCK                     anchor.go, with the anchor of the clock
//	SCRUBBED                 scrubbed.go: the last erasure whose data has left the directory
//	OWNER                    owner.go: the id under which the node writes to a bucket
//	SHIPPED                  shipped.go: a hint of how far the backup has come, which is never synced
//	MEMBER                   memberidentity.go
//	VOTE, replica/<n>/raft/  internal/cluster/raftlog
//	replica/<n>/journal/     journal.go
//
// # Design
//
//   - A name in a shared directory is changed and synced in one step (datadir.ChangeDir). Otherwise the failed sync
//     of another job could lose it unnoticed.
package datadir
