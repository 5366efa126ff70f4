package broker

import "math"

// Micros per unit: all broker time is int64 microseconds since 1970.
const (
	Millisecond int64 = 1000
	Second      int64 = 1000 * Millisecond
	Minute      int64 = 60 * Second
	Hour        int64 = 60 * Minute
	Day         int64 = 24 * Hour
)

// beforeAll is a seed before every message.
const beforeAll = math.MinInt64

// never is a stamp that no clock reaches.
const never = int64(1)<<62 - 1

// seconds turns microseconds into seconds.
func seconds(micros int64) float64 { return float64(micros) / float64(Second) }
