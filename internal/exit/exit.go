package exit

import (
	"errors"

	"queend/broker"
)

// The exit codes, as documented.
const (
	OK        = 0
	Failure   = 1 // something went wrong that none of the others names
	Usage     = 2 // bad flag or environment variable
	Damaged   = 3 // the data directory is damaged; nothing was changed
	Locked    = 4 // another process has the data directory
	LogFailed = 5 // a write or sync of the log failed; a restart recovers
	Empty     = 6 // of commands: there are no messages to show
)

// Codes are what they mean, as -help and the manual print them.
var Codes = []struct {
	Code    int
	Meaning string
}{
	{OK, "stopped as asked"},
	{Failure, "failure"},
	{Usage, "bad flag or variable"},
	{Damaged, "damaged data directory"},
	{Locked, "the directory belongs to another process"},
	{LogFailed, "the log could not be written (a restart recovers)"},
	{Empty, "no messages to show"},
}

// CodeOf maps a failure to start to its exit code.
func CodeOf(err error) int {
	switch {
	case errors.Is(err, broker.ErrDamaged):
		return Damaged
	case errors.Is(err, broker.ErrLocked):
		return Locked
	case errors.Is(err, broker.ErrEncryptionKey):
		return Usage
	}
	return Failure
}
