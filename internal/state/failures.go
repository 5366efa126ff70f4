package state

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// maxFailures is how many messages Failures counts for, because every claim logs them again. The first are kept, so
// each message gets its count before it holds up the partition.
const maxFailures = 1024

// Failures are the retry counts of the messages besides Inflight.RetryFor, if each has its own budget (A14). They are
// never modified, and nil means none.
type Failures struct {
	List []FailureCount `dump:"list"` // in the order of their offsets
}

// FailureCount is how often one message has failed.
type FailureCount struct {
	Offset queend.Offset `dump:"offset"`
	Count  int64         `dump:"count"`
}

func (f *Failures) list() []FailureCount {
	if f == nil {
		return nil
	}
	return f.List
}

func byFailedOffset(a, b FailureCount) int { return cmp.Compare(a.Offset, b.Offset) }

// RetriesOf returns how many failures count against a message of an ordered cursor, which may be nil.
func (c *Cursor) RetriesOf(off queend.Offset, o *Options) int64 {
	f := c.InflightOrZero()
	failedLast := f.RetryFor == off && f.Retry > 0
	if failedLast || !o.RetryPerMessage {
		return f.Retry
	}
	if i, found := slices.BinarySearchFunc(f.Failures.list(), FailureCount{Offset: off}, byFailedOffset); found {
		return f.Failures.List[i].Count
	}
	return 0
}

// KeepFailures gives a cloned cursor some new counts, and those that it had before an ack for the other messages.
func (c *Cursor) KeepFailures(before *Inflight, newer []FailureCount) {
	if before.Retry > 0 {
		newer = append(newer, FailureCount{before.RetryFor, before.Retry})
	}
	all := slices.Concat(newer, before.Failures.list())
	slices.SortStableFunc(all, byFailedOffset)
	c.setFailures(slices.CompactFunc(all, func(a, b FailureCount) bool { return a.Offset == b.Offset }))
}

// setFailures stores those of some counts that are still needed. It keeps the slice.
func (c *Cursor) setFailures(all []FailureCount) {
	f := c.Inflight
	all = slices.DeleteFunc(all, func(one FailureCount) bool {
		failedLast := f.RetryFor == one.Offset && f.Retry > 0
		return failedLast || c.IsDone(one.Offset)
	})
	f.Failures = nil
	if len(all) > 0 {
		f.Failures = &Failures{all[:min(len(all), maxFailures)]}
	}
}

func (f *Failures) encode(e *codec.Encoder) {
	e.Uint(uint64(len(f.List)))
	var last queend.Offset
	for _, one := range f.List {
		e.Offset(one.Offset - last)
		e.Int(one.Count)
		last = one.Offset
	}
}

func decodeFailures(d *codec.Decoder) *Failures {
	f := &Failures{make([]FailureCount, d.Count(2))}
	var last queend.Offset
	for i := range f.List {
		last += d.Offset()
		f.List[i] = FailureCount{last, d.Int()}
	}
	return f
}
