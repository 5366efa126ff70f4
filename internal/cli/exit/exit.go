// Package exit defines the exit codes of queend. Scripts and the systemd unit depend
// on the numbers, so a code never changes its meaning.
package exit

import (
	"errors"

	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/broker"
	"queend/internal/cluster"
	"queend/internal/disk/datadir"
	"queend/internal/disk/encryption"
	"queend/log"
)

// The exit codes. Codes has their meanings.
const (
	OK        = 0
	Failure   = 1
	Usage     = 2
	Damaged   = 3
	Locked    = 4
	LogFailed = 5
	Empty     = 6

	NotCompleted = 7
	Unfinished   = 8
	Drift        = 9
	NotBackedUp  = 10
)

// Codes lists the exit codes for the help and the manual page.
var Codes = []struct {
	Code    int
	Meaning string
}{
	{OK, "success, or a clean stop"},
	{Failure, "any other failure"},
	{Usage, "invalid flag, argument or environment variable"},
	{Damaged, "the data directory or backup is damaged"},
	{Locked, "the data directory is in use by another process"},
	{LogFailed, "a write or sync of the log failed; a restart recovers"},
	{Empty, "nothing to show, such as no message or no such key"},
	{NotCompleted, "job wait: a job has ended without being completed"},
	{Unfinished, "job wait: the time ran out before a job had ended"},
	{Drift, "apply -dry-run: the broker differs from the file"},
	{NotBackedUp, "the broker has stopped, but its continuous backup may lack writes"},
}

// CodeOf returns the exit code for an error from opening or reading a data directory.
func CodeOf(err error) int {
	switch {
	case errors.Is(err, datadir.ErrDamaged), errors.Is(err, timeline.ErrDamaged):
		return Damaged
	case errors.Is(err, datadir.ErrLocked):
		return Locked
	case errors.Is(err, encryption.ErrEncryptionKey), errors.Is(err, backup.ErrWrongBucket),
		errors.Is(err, log.ErrWriter), errors.Is(err, cluster.ErrSetup), errors.Is(err, restore.ErrAmbiguous),
		errors.Is(err, restore.ErrHasBackup), errors.Is(err, broker.ErrLostSetting):
		return Usage
	}
	return Failure
}
