package state

import "math"

// Units of time. All times in the broker are in microseconds, and instants count from 1970.
const (
	Millisecond int64 = 1000
	Second      int64 = 1000 * Millisecond
	Minute      int64 = 60 * Second
	Hour        int64 = 60 * Minute
	Day         int64 = 24 * Hour
)

// BeforeAll is a time before every message.
const BeforeAll = math.MinInt64

// LastInstant is the end of the year 9999. Clients cannot read a later time.
const LastInstant = 253402300799 * Second

// Never is a time that no clock reaches.
const Never = int64(1)<<62 - 1

// Seconds converts microseconds to seconds.
func Seconds(micros int64) float64 { return float64(micros) / float64(Second) }
