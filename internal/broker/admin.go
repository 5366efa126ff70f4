package broker

import (
	"context"

	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/store"

	"queend"
)

// Queue options, and the requests and results of administrative changes.
type (
	Options           = state.Options
	OptionKind        = state.OptionKind
	Setting           = state.Setting
	OptionValue       = state.OptionValue
	Configure         = admin.Configure
	Configured        = admin.Configured
	Import            = admin.Import
	ImportGroup       = admin.ImportGroup
	ImportFlowKey     = admin.ImportFlowKey
	ImportCursor      = admin.ImportCursor
	ImportLetter      = admin.ImportLetter
	Imported          = admin.Imported
	MessageImport     = admin.MessageImport
	ImportMessage     = admin.ImportMessage
	ImportedMessage   = admin.ImportedMessage
	Completions       = admin.Completions
	MaintenanceStatus = admin.MaintenanceStatus
	SeekTarget        = admin.SeekTarget
	SeekRequest       = admin.SeekRequest
	SeekResult        = admin.SeekResult
	PurgeRequest      = admin.PurgeRequest
	PurgeResult       = admin.PurgeResult
	SkipRequest       = admin.SkipRequest
	Skipped           = admin.Skipped
	Moment            = store.Moment
	BackupSink        = store.BackupSink
)

// The values of OptionKind.
const (
	OptionNone = state.OptionNone
	OptionInt  = state.OptionInt
	OptionBool = state.OptionBool
	OptionText = state.OptionText
)

// DefaultOptions returns the options of a queue that was configured without any.
func DefaultOptions() Options { return state.DefaultOptions() }

// KindOf returns the type of an option, or OptionNone for an unknown name.
func KindOf(name string) OptionKind { return state.KindOf(name) }

// Configure creates a queue or sets its options.
func (b *Broker) Configure(ctx context.Context, c Configure) (Configured, error) {
	return b.admin.Configure(ctx, c)
}

// FreezeQueue makes the pushes to a queue and the pops from it wait until thaw is called. In between, CancelTimers and
// a Purge or DeleteQueue act as one change.
func (b *Broker) FreezeQueue(tenant queend.ID, name string) (thaw func()) {
	return b.engine.Freeze(state.QueueKey{Tenant: tenant, Name: name})
}

// DeleteQueue removes a queue with everything in it.
func (b *Broker) DeleteQueue(ctx context.Context, tenant queend.ID, name string) (existed bool, err error) {
	return b.admin.DeleteQueue(ctx, tenant, name)
}

// DeleteGroup removes the cursors of a group on one queue, or on all if name is nil.
func (b *Broker) DeleteGroup(ctx context.Context, tenant queend.ID, group string, name *string, deleteMetadata bool) (deletedPartitions int, err error) {
	deletedPartitions, _, err = b.RemoveGroup(ctx, tenant, group, name, deleteMetadata)
	return deletedPartitions, err
}

// RemoveGroup is DeleteGroup that also reports whether there was anything to delete. A group can
// exist without a cursor.
func (b *Broker) RemoveGroup(ctx context.Context, tenant queend.ID, group string, name *string, deleteMetadata bool) (deletedPartitions int, existed bool, err error) {
	return b.admin.DeleteGroup(ctx, tenant, group, name, deleteMetadata)
}

// SetSubscription changes where a group starts in partitions that it has not read yet.
func (b *Broker) SetSubscription(ctx context.Context, tenant queend.ID, group string, at int64) (rows int, err error) {
	return b.admin.SetSubscription(ctx, tenant, group, at)
}

// Seek moves the cursors of a group to a time, an offset, the beginning or the end.
func (b *Broker) Seek(ctx context.Context, r SeekRequest) (SeekResult, error) {
	return b.admin.Seek(ctx, r)
}

// Pause stops deliveries to a group on a queue for some seconds, or until Resume if seconds is 0.
// It returns the end of the pause, or nil if it has none.
func (b *Broker) Pause(ctx context.Context, tenant queend.ID, queue, group string, seconds int64) (until *int64, err error) {
	end, err := b.admin.Pause(ctx, tenant, queue, group, seconds)
	if err != nil || end == state.Never {
		return nil, err
	}
	return &end, nil
}

// Resume ends the pause of a group on a queue, and reports whether it had one.
func (b *Broker) Resume(ctx context.Context, tenant queend.ID, queue, group string) (wasPaused bool, err error) {
	return b.admin.Resume(ctx, tenant, queue, group)
}

// Skip moves a group past its next message in a partition.
func (b *Broker) Skip(ctx context.Context, r SkipRequest) (Skipped, error) {
	return b.admin.Skip(ctx, r)
}

// Purge removes messages from a queue, whether they were consumed or not.
func (b *Broker) Purge(ctx context.Context, r PurgeRequest) (PurgeResult, error) {
	return b.admin.Purge(ctx, r)
}

// ImportMessages stores exported messages, and marks them as done for the groups that have completed them. It also
// returns how many cursors that has created.
func (b *Broker) ImportMessages(ctx context.Context, in MessageImport) ([]ImportedMessage, int, error) {
	return b.admin.ImportMessages(ctx, in)
}

// Completions returns what the groups have completed of a partition, for an export. from is 0, and then the More of
// the last result.
func (b *Broker) Completions(
	ctx context.Context, tenant queend.ID, queue, partition string, from queend.Offset,
) (Completions, error) {
	return b.admin.Completions(ctx, tenant, queue, partition, from)
}

// Import creates the groups, cursors and dead letters that an export holds, atomically.
func (b *Broker) Import(ctx context.Context, in Import) (Imported, error) {
	return b.admin.Import(ctx, in)
}

// MaintenanceStatus returns the maintenance switches and the state of the spool.
func (b *Broker) MaintenanceStatus(ctx context.Context) (MaintenanceStatus, error) {
	return b.admin.MaintenanceStatus(ctx)
}

// SetMaintenance switches push maintenance, during which pushes go to the spool.
func (b *Broker) SetMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	return b.admin.SetMaintenance(ctx, on)
}

// SetPopMaintenance switches pop maintenance, during which pops return nothing.
func (b *Broker) SetPopMaintenance(ctx context.Context, on bool) (MaintenanceStatus, error) {
	return b.admin.SetPopMaintenance(ctx, on)
}

// Backup passes a consistent copy of the running broker's files to a sink, with the messages that are offloaded.
func (b *Broker) Backup(ctx context.Context, to BackupSink) error {
	return b.store.Backup(ctx, to, false)
}

// BackupLocal is Backup without the messages that are only in the bucket, which a restored broker then needs.
func (b *Broker) BackupLocal(ctx context.Context, to BackupSink) error {
	return b.store.Backup(ctx, to, true)
}
