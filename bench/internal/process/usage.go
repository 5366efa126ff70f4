package process

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Usage is the resources that a server has used so far.
type Usage struct {
	CPU     time.Duration // in user and kernel mode, over all its processes
	Memory  int64         // resident bytes; shared pages count once
	Written int64         // bytes written to the disk that holds its directory, by any process
}

// Usage adds up the processes of the server.
func (p *Process) Usage() (Usage, error) {
	var sum Usage
	for _, pid := range p.pids() {
		u, err := usageOf(pid)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ESRCH) {
			return Usage{}, err
		}
		sum.CPU += u.CPU
		sum.Memory += u.Memory
	}
	if p.Tree {
		ended, err := cpuOfEndedChildren(p.cmd.Process.Pid)
		if err != nil {
			return Usage{}, err
		}
		sum.CPU += ended
	}
	var err error
	sum.Written, err = diskWrote(p.Dir)
	return sum, err
}

// A server counts as idle when it uses at most calmCPU within calmTime.
const (
	calmTime = 150 * time.Millisecond
	calmCPU  = 10 * time.Millisecond
	calmMost = 5 * time.Second // longest wait for that
)

// WaitIdle waits until the server is idle and returns its usage at that time.
func (p *Process) WaitIdle() (Usage, error) {
	now, err := p.Usage()
	for range calmMost / calmTime {
		if err != nil {
			break
		}
		before := now
		time.Sleep(calmTime)
		if now, err = p.Usage(); now.CPU-before.CPU <= calmCPU {
			break
		}
	}
	return now, err
}

// diskWrote returns the bytes written since boot to the disk that holds dir, or 0 if that disk
// has no counters. The per-process counter is not used, because it counts a whole run of pages
// for each byte that changes in it.
func diskWrote(dir string) (int64, error) {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return 0, err
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", st.Dev>>8&0xfff, st.Dev&0xff|st.Dev>>12&0xfff00))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	sectors, err := strconv.ParseInt(string(bytes.Fields(text)[6]), 10, 64)
	return sectors * 512, err
}

// usageOf returns the usage of one process.
func usageOf(pid int) (u Usage, err error) {
	if u.CPU, err = cpuOf(pid); err != nil {
		return u, err
	}
	pss, err := ProcNumber(fmt.Sprintf("/proc/%d/smaps_rollup", pid), "Pss:")
	if err != nil {
		return u, err
	}
	u.Memory = pss << 10
	return u, nil
}

// cpuOf reads the CPU-time clock of a process. The ticks of /proc would be too coarse for a short round.
func cpuOf(pid int) (time.Duration, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|2), &used) // the ID that clock_getcpuclockid(3) returns
	if errors.Is(err, unix.EINVAL) {
		return 0, syscall.ESRCH
	}
	return time.Duration(used.Nano()), err
}

// cpuOfEndedChildren keeps the sum of a tree from falling when a connection of PostgreSQL closes.
func cpuOfEndedChildren(pid int) (time.Duration, error) {
	fields, err := statOf(pid)
	if err != nil {
		return 0, err
	}
	user, userErr := strconv.Atoi(string(fields[13]))                                        // cutime
	system, systemErr := strconv.Atoi(string(fields[14]))                                    // cstime
	return time.Duration(user+system) * (time.Second / 100), errors.Join(userErr, systemErr) // USER_HZ is always 100
}

// statOf returns the fields of /proc/<pid>/stat, from the third on.
func statOf(pid int) ([][]byte, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, err
	}
	// The command name in parentheses may contain anything, so start after the last
	// parenthesis.
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 15 {
		return nil, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	return fields, nil
}

// ProcNumber returns the number that follows name in a file of /proc.
func ProcNumber(path, name string) (int64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(text) {
		if rest, ok := bytes.CutPrefix(line, []byte(name)); ok {
			fields := bytes.Fields(rest)
			if len(fields) == 0 {
				break
			}
			return strconv.ParseInt(string(fields[0]), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", path, name)
}

// PeakRSS samples the peak resident bytes of a process until it has ended, so it misses only the
// growth after the last sample. Rusage.Maxrss would include the peak of this program, because Go
// starts children with vfork.
func PeakRSS(pid int) (int64, error) {
	var peak int64
	for {
		kb, err := ProcNumber(fmt.Sprintf("/proc/%d/status", pid), "VmHWM:")
		if err != nil { // a process that has ended has no VmHWM, even before it is waited for
			if peak == 0 {
				return 0, fmt.Errorf("no sample of the peak memory: %w", err)
			}
			return peak, nil
		}
		peak = max(peak, kb<<10)
		time.Sleep(2 * time.Millisecond)
	}
}

// PeakMemory returns the peak resident bytes of a single running process.
func (p *Process) PeakMemory() (int64, error) {
	kb, err := ProcNumber(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid), "VmHWM:")
	return kb << 10, err
}

// pids returns the IDs of the process and its descendants.
func (p *Process) pids() (found []int) {
	if p.Members != nil {
		for _, m := range p.Members {
			found = append(found, m.pids()...)
		}
		return found
	}
	found = []int{p.cmd.Process.Pid}
	if !p.Tree {
		return found
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return found
	}
	children := map[int][]int{}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		fields, err := statOf(pid)
		if err != nil {
			continue // it has ended
		}
		if parent, err := strconv.Atoi(string(fields[1])); err == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i]]...)
	}
	return found
}

// DiskUse returns the allocated bytes and the number of files under dir.
func DiskUse(dir string) (size int64, files int, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return ignoreGone(err)
		}
		info, err := d.Info()
		if err != nil {
			return ignoreGone(err)
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			size += stat.Blocks * 512
		}
		files++
		return nil
	})
	return size, files, err
}

// ignoreGone tolerates a file that is removed during the walk.
func ignoreGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// OwnCPU is the processor time of this process.
func OwnCPU() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // it cannot fail with these arguments
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
