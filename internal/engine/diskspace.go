package engine

import (
	"math"

	"queend/internal/disk/datadir"
)

// DiskSpace is what a job that copies data may still write, in bytes.
type DiskSpace struct {
	Free int64 // the bytes that fit until the disk is full
	Room int64 // the bytes that fit until the disk gate closes; negative beyond that point
}

// MeasureDisk measures the disk of c.Dir now. The space is unlimited after an error, and on a file
// system that reports no size.
func MeasureDisk(c *Config) (DiskSpace, error) {
	stat := c.StatDisk
	if stat == nil {
		stat = datadir.StatDisk
	}
	const unlimited = math.MaxInt64 / 2 // so that a size can be added to it
	used, total, err := stat(c.Dir)
	if err != nil || total == 0 {
		return DiskSpace{Free: unlimited, Room: unlimited}, err
	}
	free := int64(min(total-min(used, total), unlimited))
	return DiskSpace{Free: free, Room: free - int64(min(diskFloor(c, total), unlimited))}, nil
}

// diskFloor returns the free bytes at which the gate of a disk closes. That is at least 1.
func diskFloor(c *Config, total uint64) uint64 {
	high, _ := diskMarks(c)
	floor := total - total*uint64(high)/100
	if c.DiskHighPct == 0 {
		floor = min(floor, reserveBytes)
	}
	return max(floor, 1)
}
