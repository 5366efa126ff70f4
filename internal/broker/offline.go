package broker

import (
	"context"

	"queend/internal/backup/fsck"
)

// Results of the tools for a data directory that is not in use.
type (
	Item   = fsck.Item
	Field  = fsck.Field
	Repair = fsck.Repair
	Damage = fsck.Damage
)

// Verify reads every byte of a data directory and reports what is damaged. It changes nothing, and reads no
// bucket.
func Verify(dir string, report func(Damage)) error { return fsck.Verify(dir, report) }

// RepairDir plans how a damaged directory can start again, and does it if write is set.
func RepairDir(dir string, write bool) (*Repair, error) { return fsck.RepairDir(dir, write, nil) }

// Dump passes the contents of one file of a data directory to visit.
func Dump(path string, visit func(Item) error) error { return fsck.Dump(path, visit) }

// BackupDir verifies a data directory, and passes its files to a sink if none is damaged. It refuses a directory
// with messages that are only in a bucket; Broker.Backup includes those.
func BackupDir(dir string, to BackupSink, report func(Damage)) error {
	return fsck.BackupDir(context.Background(), dir, fsck.Offloaded{}, to, report)
}
