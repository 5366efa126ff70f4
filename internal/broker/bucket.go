package broker

import (
	"context"

	"queend"
	"queend/internal/backup"
	"queend/internal/queue/admin"
	"queend/internal/store"
)

// Backup passes a consistent copy of the running broker's files to a sink, with the messages that are offloaded.
func (b *Broker) Backup(ctx context.Context, to store.BackupSink) error {
	return b.Store.Backup(ctx, to, false)
}

// BackupLocal is Backup without the messages that are only in the bucket, which a restored broker then needs.
func (b *Broker) BackupLocal(ctx context.Context, to store.BackupSink) error {
	return b.Store.Backup(ctx, to, true)
}

// ReleaseHold durably lets retention and timers work again after a restore (OS15). Without a hold it changes nothing.
func (b *Broker) ReleaseHold(ctx context.Context) (admin.MaintenanceStatus, error) {
	defer b.Timers.Wake()
	return b.Admin.ReleaseHold(ctx)
}

// Shipped returns the position of the continuous backup, which a leader tells its followers. It may be called at
// any time.
func (r *Replica) Shipped() queend.LSN { return r.Engine.Shipped() }

// SetShipped gives a follower the leader's value of Shipped. It may be called at any time.
func (r *Replica) SetShipped(lsn queend.LSN) { r.Engine.SetShipped(lsn) }

// MayDrop returns through which record the log may be dropped, given that only the continuous backup may need
// any through covered (OS11). bytesThrough returns how much a drop would free. It may be called at any time.
func (r *Replica) MayDrop(covered queend.LSN, bytesThrough func(queend.LSN) int64) queend.LSN {
	return r.Engine.MayDrop(covered, bytesThrough)
}

// FinishShipping ships the last records of a leader that is about to stop. An error wraps ErrNotBackedUp. It may be
// called at any time.
func (r *Replica) FinishShipping(ctx context.Context) error { return r.Shipper.Finish(ctx) }

// ShipSoon makes a leader ship its records without waiting for the interval. It may be called at any time.
func (r *Replica) ShipSoon() { r.Shipper.ShipSoon() }

// CheckSoon makes a leader check the bucket without waiting for the interval. It may be called at any time.
func (r *Replica) CheckSoon() { r.Shipper.CheckSoon() }

// BackupSummary returns what a leader tells its followers besides Shipped. It may be called at any time.
func (r *Replica) BackupSummary() backup.Summary { return r.Shipper.Summary() }

// SetBackupSummary gives a follower the leader's value of BackupSummary. It may be called at any time.
func (r *Replica) SetBackupSummary(s backup.Summary) { r.Shipper.Follow(s) }

// Committed returns the last record that a majority has. It may be called at any time.
func (r *Replica) Committed() queend.LSN { return r.Engine.Log.Durable() }

// ReadsBucket reports whether this member has found that it can read offloaded messages, or why it cannot (OS22). It
// returns false and nil while that is unknown or does not matter. It may be called at any time.
func (r *Replica) ReadsBucket() (bool, error) { return r.Offloader.ReadsBucket() }

// SetVotersReadBucket allows a leader to offload, or stops that (OS22). It may be called at any time.
func (r *Replica) SetVotersReadBucket(all bool) { r.Engine.Replica.VotersReadBucket.Store(all) }
