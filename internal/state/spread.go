package state

import (
	"strconv"
	"strings"
)

// On a spread queue, the broker chooses the partition of a message that needs no order. It chooses among
// the partitions of a pool, whose names are that of the pool followed by a number: the pool "acme/~" has
// "acme/~0", "acme/~1" and so on.

// MaxSpread is the highest value of the option spreadPartitions.
const MaxSpread = 100_000

// poolMark ends the name of every pool. By itself it names the pool of the messages without a partition.
const poolMark = "~"

// HasPools reports whether the broker chooses the partition of a message that needs no order.
func (o *Options) HasPools() bool { return o.Parallel || o.SpreadPartitions > 0 }

// Spreads reports whether it chooses among numbered partitions.
func (o *Options) Spreads() bool { return o.SpreadPartitions > 0 && !o.Parallel }

// PoolFor returns the pool in which a queue stores the messages for a partition name, if any (FL1, FL2, P1).
func (o *Options) PoolFor(partition string) (pool string, is bool) {
	if !o.HasPools() {
		return "", false
	}
	if o.Parallel {
		partition, _ = BaseName(partition)
	}
	pool = PoolName(partition)
	return pool, strings.HasSuffix(pool, poolMark)
}

// PoolName returns the name of the pool for a partition name that is spread.
func PoolName(partition string) string {
	if partition == "" || partition == DefaultPartition {
		return poolMark
	}
	return partition
}

// UnspreadName returns the partition that gets the messages for a pool while its queue is not spread.
func UnspreadName(pool string) string {
	if pool == poolMark {
		return DefaultPartition
	}
	return pool
}

// PoolMember returns the name of the partition with a number in a pool.
func PoolMember(pool string, number int) string { return pool + strconv.Itoa(number) }

// SplitPoolMember is the inverse of PoolMember.
func SplitPoolMember(name string) (pool string, number int, ok bool) {
	pool = strings.TrimRight(name, "0123456789")
	digits := name[len(pool):]
	if !strings.HasSuffix(pool, poolMark) || digits == "" || digits[0] == '0' && digits != "0" {
		return "", 0, false
	}
	number, err := strconv.Atoi(digits)
	return pool, number, err == nil && number < MaxSpread
}

// InPool reports whether the partition is one that the broker chooses on a spread queue, or did before
// spreadPartitions was lowered.
func (p *Partition) InPool() bool {
	if p.Queue.Options.SpreadPartitions == 0 {
		return false
	}
	_, _, ok := SplitPoolMember(p.Name)
	return ok
}
