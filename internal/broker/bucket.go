package broker

import (
	"context"

	"queend"
	"queend/internal/backup/offload"
	"queend/internal/backup/ship"
)

// ErrNotBackedUp means that a broker has stopped, but that its bucket may not restore all that it had acknowledged.
var ErrNotBackedUp = ship.ErrNotBackedUp

// BucketStatus describes the continuous backup.
type BucketStatus = ship.Status

// BucketStatus waits for neither the log nor the bucket. It may also be called on a follower.
func (b *Broker) BucketStatus() BucketStatus { return b.shipper.Status() }

// BackupSummary is what a leader tells the other members of the backup.
type BackupSummary = ship.Summary

// OffloadStatus describes the offloaded messages.
type OffloadStatus = offload.Status

// OffloadStatus waits for neither the log nor the bucket. It may also be called on a follower.
func (b *Broker) OffloadStatus() OffloadStatus { return b.offloader.Status() }

// NewTimeline lets a broker that has found a fork upload again, to a timeline of its own (OS10). It refuses with
// CodeConflict if there is no fork.
func (b *Broker) NewTimeline(ctx context.Context) (BucketStatus, error) {
	return b.shipper.NewTimeline(ctx)
}

// ReleaseHold durably lets retention and timers work again after a restore (OS15). Without a hold it changes nothing.
func (b *Broker) ReleaseHold(ctx context.Context) (MaintenanceStatus, error) {
	defer b.timers.Wake()
	return b.admin.ReleaseHold(ctx)
}

// Shipped returns the position of the continuous backup, which a leader tells its followers. It may be called at
// any time.
func (r *Replica) Shipped() queend.LSN { return r.engine.Shipped() }

// SetShipped gives a follower the leader's value of Shipped. It may be called at any time.
func (r *Replica) SetShipped(lsn queend.LSN) { r.engine.SetShipped(lsn) }

// MayDrop returns through which record the log may be dropped, given that only the continuous backup may need
// any through covered (OS11). bytesThrough returns how much a drop would free. It may be called at any time.
func (r *Replica) MayDrop(covered queend.LSN, bytesThrough func(queend.LSN) int64) queend.LSN {
	return r.engine.MayDrop(covered, bytesThrough)
}

// FinishShipping ships the last records of a leader that is about to stop. An error wraps ErrNotBackedUp. It may be
// called at any time.
func (r *Replica) FinishShipping(ctx context.Context) error { return r.shipper.Finish(ctx) }

// ShipSoon makes a leader ship its records without waiting for the interval. It may be called at any time.
func (r *Replica) ShipSoon() { r.shipper.ShipSoon() }

// CheckSoon makes a leader check the bucket without waiting for the interval. It may be called at any time.
func (r *Replica) CheckSoon() { r.shipper.CheckSoon() }

// BackupSummary returns what a leader tells its followers besides Shipped. It may be called at any time.
func (r *Replica) BackupSummary() BackupSummary { return r.shipper.Summary() }

// SetBackupSummary gives a follower the leader's value of BackupSummary. It may be called at any time.
func (r *Replica) SetBackupSummary(s BackupSummary) { r.shipper.Follow(s) }

// Committed returns the last record that a majority has. It may be called at any time.
func (r *Replica) Committed() queend.LSN { return r.engine.Log.Durable() }

// ReadsBucket reports whether this member has found that it can read offloaded messages, or why it cannot (OS22). It
// returns false and nil while that is unknown or does not matter. It may be called at any time.
func (r *Replica) ReadsBucket() (bool, error) { return r.offloader.ReadsBucket() }

// SetVotersReadBucket allows a leader to offload, or stops that (OS22). It may be called at any time.
func (r *Replica) SetVotersReadBucket(all bool) { r.engine.Replica.VotersReadBucket.Store(all) }
