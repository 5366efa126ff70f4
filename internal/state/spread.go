package state

import (
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Up to format 6, a queue could spread the messages of a pool over numbered partitions: the pool "acme/~" had
// "acme/~0", "acme/~1" and so on. Those partitions are still read, and searched for duplicates (P11).

// maxSpread was the highest number of them.
const maxSpread = 100_000

// Spreads reports whether the options are those of a spread queue that has not been migrated.
func (o *Options) Spreads() bool { return o.SpreadPartitions > 0 && !o.Parallel }

// KeepSpread takes over from earlier options how many partitions were numbered, and ends the spreading.
func (o *Options) KeepSpread(earlier *Options) {
	o.SpreadPartitions = earlier.numbered()
	if !o.Parallel {
		o.SpreadPartitions = -o.SpreadPartitions
	}
}

func (o *Options) numbered() int64 { return max(o.SpreadPartitions, -o.SpreadPartitions) }

// SpreadTo returns the numbered partition of a pool that a transaction id has chosen, if the queue was once spread.
func (o *Options) SpreadTo(pool string, txn []byte) (partition string, wasSpread bool) {
	if o.SpreadPartitions == 0 {
		return "", false
	}
	return pool + strconv.FormatUint(xxhash.Sum64(txn)%uint64(o.numbered()), 10), true
}

// IsNumbered reports whether a partition has the name of one of them.
func IsNumbered(name string) bool {
	_, is := splitNumbered(name)
	return is
}

// splitNumbered returns the pool of a numbered partition.
func splitNumbered(name string) (pool string, is bool) {
	pool = strings.TrimRight(name, "0123456789")
	digits := name[len(pool):]
	hasLeadingZero := len(digits) > 1 && digits[0] == '0'
	if !strings.HasSuffix(pool, poolMark) || digits == "" || hasLeadingZero {
		return "", false
	}
	number, err := strconv.Atoi(digits)
	return pool, err == nil && number < maxSpread
}
