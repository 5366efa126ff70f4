package broker

import (
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// The group of consumers that name none, and the partition of messages that name none.
const (
	QueueMode        = state.QueueMode
	PresetJobs       = state.PresetJobs
	DefaultPartition = state.DefaultPartition
)

// DefaultTenant owns everything when tenancy is off.
var DefaultTenant = state.DefaultTenant

// Units of time. Every time in this package is in microseconds, and instants count from 1970.
const (
	Millisecond = state.Millisecond
	Second      = state.Second
	Minute      = state.Minute
	Hour        = state.Hour
	Day         = state.Day
)

// ParseTime reads an instant: a date and time with a zone, a date, or a Unix time in
// seconds or milliseconds.
func ParseTime(s string) (micros int64, ok bool) { return consume.ParseTime(s) }
