package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"
)

// The lost end of a log looks like a torn write. The file "end" tells them apart, by naming the last entry
// of which Append has reported success (CL23). It is overwritten after each append and synced only by
// Close, so it counts after Close, or until the machine restarts. Its body (see smallfile.go), little endian:
//
//	0           8          16               24       25
//	| index u64 | term u64 | written at i64 | closed | id of the boot |
//
// An old copy of the directory has a mark that fits its log. The copy gives itself away by the time at
// which the file has last changed, which no program can set.
const (
	endName     = "end"
	endMagic    = "\xb7qen"
	endMinBytes = 25
	endMaxBytes = 512
	// noEntry is the index in the mark of a log that is not known to be whole.
	noEntry = math.MaxUint64
	// stampDelay is how long the system may take to date a write. If it takes longer, the mark does not count.
	stampDelay = 200 * time.Millisecond
)

// Machine is what an end mark needs to know of the system.
type Machine struct {
	Boot      string // differs after each start of the machine; "" if unknown
	Now       func() time.Time
	ChangedAt func(*os.File) (time.Time, error) // by the clock of Now
}

// EndMark is the contents of the file "end".
type EndMark struct {
	Index, Term uint64
	WrittenAt   int64 // in microseconds since 1970
	Closed      bool
	Boot        string
}

func (m EndMark) encode() []byte {
	body := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, m.Index), m.Term)
	body = append(binary.LittleEndian.AppendUint64(body, uint64(m.WrittenAt)), 0)
	if m.Closed {
		body[endMinBytes-1] = 1
	}
	return frame(endMagic, append(body, m.Boot...))
}

func decodeEndMark(data []byte) (EndMark, error) {
	body, err := unframe(endMagic, data, endMinBytes)
	if err != nil {
		return EndMark{}, err
	}
	return EndMark{
		Index: binary.LittleEndian.Uint64(body), Term: binary.LittleEndian.Uint64(body[8:]),
		WrittenAt: int64(binary.LittleEndian.Uint64(body[16:])), Closed: body[endMinBytes-1] != 0, Boot: string(body[endMinBytes:]),
	}, nil
}

// Whole reports whether the log is known to have every entry that it has ever confirmed: KeepEndMark has
// found proof of that, or KeepProof has been called.
func (l *Log) Whole() bool { return l.whole.Load() }

// KeepProof declares the log whole, and keeps proof of that from now on. It must follow KeepEndMark.
func (l *Log) KeepProof() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	l.whole.Store(true)
	return l.markEnd(false)
}

// KeepEndMark weighs the mark that the last process has left, and durably replaces it. It must precede the
// first Append. It is no part of Open, so that a start which finds damage leaves the mark alone.
func (l *Log) KeepEndMark(machine Machine) (err error) {
	l.machine = machine
	if l.end, err = os.OpenFile(filepath.Join(l.dir, endName), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	data, readErr := io.ReadAll(io.LimitReader(l.end, endMaxBytes))
	changedAt, statErr := l.machine.ChangedAt(l.end)
	if err := errors.Join(readErr, statErr); err != nil {
		return err
	}
	next := EndMark{Index: noEntry, Boot: l.machine.Boot}
	if m, err := decodeEndMark(data); err == nil && changedAt.Sub(time.UnixMicro(m.WrittenAt)) < stampDelay && l.proves(m) {
		l.whole.Store(true)
		next = l.endMark(false)
	}
	// The file is never empty, because a full disk might not give its block back.
	text := next.encode()
	_, err = l.end.WriteAt(text, 0)
	if err == nil && len(data) > len(text) {
		err = l.end.Truncate(int64(len(text)))
	}
	return errors.Join(err, l.end.Sync())
}

// proves reports whether a mark is the latest, and the log has its entry.
func (l *Log) proves(m EndMark) bool {
	c := l.contents
	if m.Index > c.last || m.Index < c.base.Index || c.at(m.Index).term != m.Term {
		return false
	}
	if m.Closed {
		return m.Index == c.last // or else a program that keeps no mark has appended since
	}
	return m.Boot != "" && m.Boot == l.machine.Boot
}

func (l *Log) endMark(closed bool) EndMark {
	writtenAt := l.machine.Now().UnixMicro()
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := l.contents
	return EndMark{Index: c.last, Term: c.at(c.last).term, WrittenAt: writtenAt, Closed: closed, Boot: l.machine.Boot}
}

// markEnd writes the mark of a whole log. The caller holds appending.
func (l *Log) markEnd(closed bool) error {
	if !l.Whole() {
		return nil
	}
	if _, err := l.end.WriteAt(l.endMark(closed).encode(), 0); err != nil {
		return fmt.Errorf("mark the end of the Raft log: %w", err)
	}
	return nil
}

// closeEndMark closes the file. With synced, which means that the log is closed without a failure, it
// leaves a proof that outlasts a restart of the machine.
func (l *Log) closeEndMark(synced bool) (err error) {
	if l.end == nil {
		return nil
	}
	if synced && l.Whole() {
		err = errors.Join(l.markEnd(true), l.end.Sync())
	}
	end := l.end
	l.end = nil
	return errors.Join(err, end.Close())
}
