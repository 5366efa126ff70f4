package engine

import (
	"math"

	"queend"
)

// The log is kept until it has been shipped to the bucket, within limits (OS11).
const (
	// maxUnshippedBytes is the most that is kept beyond what recovery needs.
	maxUnshippedBytes = 4 << 30
	// With less than unshippedRoom until the disk gate closes, only minUnshippedBytes are kept. That is enough for a
	// bucket that works.
	unshippedRoom     = 256 << 20
	minUnshippedBytes = 32 << 20
)

// NothingToShip is the value of Shipped while no log must be kept for a bucket.
const NothingToShip queend.LSN = math.MaxUint64

// Shipped returns the last record that is known to be in the bucket, or 0.
func (e *Engine) Shipped() queend.LSN {
	if e.Config.Objects.Store == nil {
		return NothingToShip
	}
	return queend.LSN(e.shipped.Load())
}

// SetShipped needs no lock.
func (e *Engine) SetShipped(lsn queend.LSN) { e.shipped.Store(uint64(lsn)) }

// MayDrop returns through which record the log may be dropped, given that recovery needs none through covered.
// bytesThrough returns how much a drop would free. The last shipped record stays too, because it lets the next
// writer check that the bucket has its own history (OS10).
func (e *Engine) MayDrop(covered queend.LSN, bytesThrough func(queend.LSN) int64) queend.LSN {
	through := max(e.Shipped(), 1) - 1
	if through >= covered {
		return covered
	}
	kept := bytesThrough(covered) - bytesThrough(through)
	if kept > maxUnshippedBytes || kept > minUnshippedBytes && e.Disk.Room() < unshippedRoom {
		return covered
	}
	return through
}
