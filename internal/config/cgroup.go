package config

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// cgroupMax returns the hard memory limit of the process's cgroup, v1 or v2, in bytes, or 0.
func cgroupMax() (int64, error) {
	limit, err := memlimit.FromCgroup()
	if errors.Is(err, memlimit.ErrNoLimit) || errors.Is(err, memlimit.ErrNoCgroup) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, memlimit.ErrCgroupsNotSupported) {
		return 0, nil
	}
	return int64(min(limit, math.MaxInt64)), err
}

// cgroupHigh returns the least memory.high of the process's cgroup v2 and its ancestors, or 0. Above it the kernel
// throttles a process until it hardly runs. systemd's MemoryHigh sets it, and memlimit does not read it.
func cgroupHigh(root fs.FS) (least int64, err error) {
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	_, rest, isV2 := strings.Cut("\n"+string(groups), "\n0::")
	if err != nil || !isV2 {
		return 0, err
	}
	group, _, _ := strings.Cut(rest, "\n")
	for group = path.Join("/", group); ; group = path.Dir(group) {
		high, err := readCgroupLimit(root, path.Join("sys/fs/cgroup", group, "memory.high"))
		least = leastLimit(least, high)
		if err != nil || group == "/" {
			return least, err
		}
	}
}

func readCgroupLimit(root fs.FS, name string) (int64, error) {
	content, err := fs.ReadFile(root, name)
	text := strings.TrimSpace(string(content))
	if errors.Is(err, fs.ErrNotExist) || text == "max" {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	limit, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/%s: %w", name, err)
	}
	return limit, nil
}
