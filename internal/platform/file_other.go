//go:build !linux && !darwin && !freebsd

package platform

import (
	"os"
	"time"
)

const runsBroker = false

// Lock returns the error of [CheckBroker].
func Lock(*os.File) error { return CheckBroker() }

// SyncDir does nothing, because Windows cannot sync a directory that [os.Open] has opened. Only
// backup archives are written on these systems.
func SyncDir(string) error { return nil }

// Unlinked returns false.
func Unlinked(os.FileInfo) bool { return false }

// ChangedAt returns the error of [CheckBroker].
func ChangedAt(*os.File) (time.Time, error) { return time.Time{}, CheckBroker() }

func spaceAt(string) (space, error) { return space{}, CheckBroker() }

// CopyOwner returns the error of [CheckBroker]. Only a broker's key file needs it.
func CopyOwner(*os.File, os.FileInfo) error { return CheckBroker() }
