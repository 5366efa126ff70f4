// Package log is a write-ahead log with group commit. [Log.Append] assigns an opaque record a log
// sequence number (LSN), [Log.Wait] blocks until it is durable, and [Open] replays the records and
// repairs a torn tail.
//
// Records that are queued together form a commit group, which is written and synced at once.
// Groups are stored in files called segments (unrelated to package segment), and segments in
// directories called generations, which [Log.DropThrough] removes whole.
//
// There are two ways to write the files (see [Writer]). One appends through tidwall/wal. The other
// overwrites preallocated files, because syncing a file that has grown also waits for block
// allocation and the new size. To compare the two on your disk, run:
//
//	go test ./log -run '^$' -bench Commit
//
// See group.go for the format, writer.go for the writers, and boot.go for crash recovery.
//
// # Limits
//
//   - Damage to the last commit group after its sync cannot be told from a torn write.
package log

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"queend"
)

// SyncMode says when a record counts as durable.
type SyncMode uint8

// The zero value is the safest mode.
const (
	SyncAlways   SyncMode = iota // once synced
	SyncInterval                 // once written; synced every Config.SyncInterval
	SyncNever                    // once written; synced when a segment is full, at Sync, Roll and Close
)

// Config configures a log. Dir and Quarantine are required.
type Config struct {
	Dir          string // holds the generations; created when missing
	SegmentBytes int    // size at which a file is full; default 4 MiB, at most 256 MiB
	GroupBytes   int    // size limit of a group of several records; default 4 MiB, at most 256 MiB
	SparesAhead  int    // files that the direct writer preallocates; 0 also disables the reuse of files
	Writer       Writer
	Sync         SyncMode
	SyncInterval time.Duration // must be positive in SyncInterval mode

	// Readable enables [Log.ReadFrom]. The log then keeps an index in memory, which takes about a
	// thousandth of its size.
	Readable bool
	// ReadableWhole lets a Readable log also offer the records that Open has found but not replayed.
	ReadableWhole bool

	// Proven is an LSN that the caller knows was durable. A log that ends before it is damaged.
	Proven queend.LSN

	// Quarantine is the directory that receives a torn tail. It is created when needed.
	Quarantine string

	// Check, if set, is called after replay and before anything changes on disk. If it returns an
	// error, Open fails.
	Check func() error

	// OnFail is called once, on its own goroutine, when a write or sync fails. The process must
	// then stop, because memory is ahead of the disk.
	OnFail func(error)

	// OnSpare is called on a background goroutine with the result of each round that makes or
	// deletes spares. The log works without spares, only more slowly.
	OnSpare func(error)
	// RunSpare, if set, is given each such round and must call it. It lets the caller measure the work.
	RunSpare func(round func())

	// Now is the clock for the times in Stats, which stay 0 without it.
	Now func() time.Time

	hook func(step, path string) error // see files
	tick <-chan time.Time              // replaces the SyncInterval ticker in tests
}

const (
	defaultBytes = 4 << 20
	maxBytes     = 256 << 20
)

// complete validates c and fills in the defaults.
func (c *Config) complete() error {
	if c.Dir == "" || c.Quarantine == "" {
		return errors.New("directory and quarantine directory are required")
	}
	for _, n := range []*int{&c.SegmentBytes, &c.GroupBytes} {
		if *n == 0 {
			*n = defaultBytes
		}
		if *n < 0 || *n > maxBytes {
			return fmt.Errorf("size of %d bytes is not between 1 and %d", *n, maxBytes)
		}
	}
	if c.Sync > SyncNever || c.Sync == SyncInterval && c.SyncInterval <= 0 {
		return fmt.Errorf("sync mode %d with interval %v", c.Sync, c.SyncInterval)
	}
	if c.Writer > WriterDirect {
		return fmt.Errorf("unknown writer %d", c.Writer)
	}
	// Reported paths must not depend on the working directory.
	var err error
	if c.Dir, err = filepath.Abs(c.Dir); err == nil {
		c.Quarantine, err = filepath.Abs(c.Quarantine)
	}
	return err
}

// ErrClosed is returned by Wait for a record appended after Close began.
var ErrClosed = errors.New("log closed")

// Log is an open write-ahead log. It is safe for concurrent use. Appended records queue in memory
// and become durable in LSN order. The first failed write or sync stops the log permanently.
//
// Invariant: synced <= durable <= last.
type Log struct {
	c       Config
	files   files
	spares  spares
	blocks  *blockBuffer   // the direct writer's buffer; nil selects the tidwall writer
	spans   *spanIndex     // nil unless Config.Readable
	filling sync.WaitGroup // the goroutine that preallocates spares
	stopped chan struct{}  // closed when the committer exits
	wake    chan struct{}  // wakes the committer

	durable atomic.Uint64 // the highest LSN whose waiters have been released
	turns   atomic.Int32  // open commit batches (see BeginCommitBatch)

	mu       sync.Mutex
	last     queend.LSN
	taken    *group   // the group being committed, or nil
	queue    []*group // groups after taken; new records join the last
	freeRecs [][]byte // an empty slice for the next group to reuse
	closing  bool
	err      error            // the failure or ErrClosed; once set, nothing is committed
	gens     []generationInfo // oldest first; the last is being written
	stats    Stats

	// Generations that begin at or before sealed are not recycled (see seal.go). It changes under dropping and mu.
	sealed      queend.LSN
	sealedEnd   queend.LSN // their last record, or 0 while they go on; under mu
	holdsSealed atomic.Bool

	dropping sync.Mutex // held by DropThrough, taken before mu
	dropErr  error      // the failed sync that disabled dropping; under dropping
	dropped  []string   // renamed generations awaiting deletion; under dropping

	// naming is held while a generation is created or dropped, and taken before mu. Otherwise the failed sync
	// of one could lose the rename of the other, whose own sync succeeds.
	naming sync.Mutex

	committing sync.Mutex        // held during a commit, taken before mu
	writer     *generationWriter // under committing
	synced     queend.LSN        // the highest synced LSN; under committing
}

// generationInfo summarizes a generation on disk.
type generationInfo struct {
	number uint64
	first  queend.LSN
	bytes  int64
}

// group is a commit group in memory. Only the last one in the queue accepts records.
type group struct {
	first queend.LSN
	recs  [][]byte
	bytes int           // size of recs with their framing
	roll  bool          // start a new generation before this group
	done  chan struct{} // closed when it is committed or the log stops
}

func (g *group) last() queend.LSN { return g.first + queend.LSN(len(g.recs)) - 1 }

// Open recovers the log in c.Dir and returns it ready for appending. It passes the records with an
// LSN above after to replay, in order. replay may keep the slices.
//
// Invalid bytes that nothing proves durable are a torn tail, which Open moves to c.Quarantine. For
// any other invalid bytes it changes nothing and returns an error that wraps ErrDamaged and gives
// the position. After an error, the caller must discard the replayed records.
//
// Records not proven durable are rewritten and synced, so every replayed record is durable when
// Open returns.
func Open(c Config, after queend.LSN, replay func(lsn queend.LSN, rec []byte) error) (*Log, Recovery, error) {
	if err := c.complete(); err != nil {
		return nil, Recovery{}, fmt.Errorf("log: %w", err)
	}
	l, rec, err := open(c, after, replay)
	if errors.As(err, new(*Damage)) {
		return nil, rec, fmt.Errorf("log: %w; nothing was changed, look at it with \"queend verify\"", err)
	}
	if err != nil {
		return nil, rec, fmt.Errorf("log: open %s: %w", c.Dir, err)
	}
	go pprof.Do(context.Background(), pprof.Labels("job", "log_commit"), func(context.Context) { l.run() })
	if l.spares.ahead > 0 {
		l.filling.Go(func() { l.spares.fill(l.stopped, c.RunSpare, c.OnSpare) })
	}
	return l, rec, nil
}

func open(c Config, after queend.LSN, replay func(queend.LSN, []byte) error) (*Log, Recovery, error) {
	l := &Log{c: c, files: files{hook: c.hook}, stopped: make(chan struct{}), wake: make(chan struct{}, 1)}
	if c.Writer == WriterDirect || c.Writer == WriterAuto && c.Sync == SyncAlways {
		var err error
		if l.blocks, err = newBlockBuffer(); err != nil && c.Writer == WriterDirect {
			return nil, Recovery{}, fmt.Errorf("%w: %w", ErrWriter, err)
		}
	}
	if c.Readable {
		l.spans = &spanIndex{}
	}
	b := &boot{c: c, files: l.files, spans: l.spans, after: after, replay: replay}
	if err := l.start(b); err != nil {
		if l.writer != nil {
			l.writer.abandon()
		}
		l.blocks.free()
		return nil, b.rec, err
	}
	return l, b.rec, nil
}

// start recovers the log and creates the generation for new records.
func (l *Log) start(b *boot) error {
	if err := b.run(); err != nil {
		return err
	}
	l.last, l.synced, l.stats.Synced = b.rec.Last, b.rec.Last, b.rec.Last
	l.durable.Store(uint64(b.rec.Last))
	for _, g := range b.chain.gens {
		l.gens = append(l.gens, generationInfo{g.number, g.first, g.size()})
	}
	l.spares = newSpares(&l.files, &l.c)
	if err := l.startWriter(b); err != nil {
		return err
	}
	l.gens = append(l.gens, generationInfo{l.writer.number, b.first(), l.writer.bytes})
	if l.blocks == nil {
		l.spares.ahead = 0
	}
	if l.spares.ahead > 0 {
		if err := os.Mkdir(l.spares.dir, dirPerm); err != nil {
			return err
		}
	}
	return removeMark(l.files, l.c.Dir)
}

// startWriter creates the first generation. Only a write shows whether the file system supports
// direct I/O, so WriterAuto tries it and starts over with the tidwall writer if it is refused.
func (l *Log) startWriter(b *boot) error {
	var err error
	l.writer, err = b.newGeneration(l)
	if l.blocks == nil || !errors.Is(err, errNoDirect) {
		return err
	}
	if err := b.removeLeftovers(); err != nil {
		return err
	}
	if l.c.Writer == WriterDirect {
		return fmt.Errorf("%w: %w", ErrWriter, err)
	}
	l.blocks.free()
	l.blocks = nil
	l.writer, err = b.newGeneration(l)
	return err
}

// Writer returns the writer in use, which is never WriterAuto.
func (l *Log) Writer() Writer {
	if l.blocks != nil {
		return WriterDirect
	}
	return WriterTidwall
}

// Append queues a record and returns its LSN without waiting for the disk. rec must not be
// modified afterwards. The queue is unbounded, so the caller must apply backpressure. After a
// failure or Close the record is dropped, and Wait returns the error. Append panics if rec is
// larger than MaxRecord.
func (l *Log) Append(rec []byte) queend.LSN {
	if len(rec) > MaxRecord {
		panic(fmt.Sprintf("log: record of %d bytes, at most %d", len(rec), MaxRecord))
	}
	l.mu.Lock()
	l.last++
	lsn := l.last
	if l.err != nil || l.closing {
		l.mu.Unlock()
		return lsn
	}
	size := len(rec) + recordOverhead
	g := l.groupFor(size)
	g.recs = append(g.recs, rec)
	g.bytes += size
	l.mu.Unlock()
	// EndTurn decrements turns before it reads the queue, so it cannot miss this record.
	if l.turns.Load() == 0 {
		notify(l.wake)
	}
	return lsn
}

// groupFor returns the group for the newest record, which has size bytes. The caller holds mu.
func (l *Log) groupFor(size int) *group {
	if n := len(l.queue); n > 0 {
		if g := l.queue[n-1]; len(g.recs) == 0 || g.bytes+size <= l.c.GroupBytes {
			return g
		}
	}
	return l.push(&group{first: l.last})
}

// push appends a new group to the queue. The caller holds mu.
func (l *Log) push(g *group) *group {
	g.done = make(chan struct{})
	g.recs, l.freeRecs = l.freeRecs, nil
	l.queue = append(l.queue, g)
	return g
}

// notify wakes the goroutine that waits on wake, without blocking.
func notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Last returns the LSN of the last record appended.
func (l *Log) Last() queend.LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// Durable returns the highest durable LSN, as Config.Sync defines it.
func (l *Log) Durable() queend.LSN { return queend.LSN(l.durable.Load()) }

// Wait blocks until the records through lsn, which must have been appended, are durable. An error
// is the failure that stopped the log, ErrClosed, or ctx's error.
func (l *Log) Wait(ctx context.Context, lsn queend.LSN) error {
	if lsn <= l.Durable() {
		return nil
	}
	done, err := l.committed(lsn)
	if done == nil {
		return err
	}
	select {
	case <-done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if lsn <= l.Durable() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// committed returns the done channel of the group that holds lsn, or nil and the result for Wait.
func (l *Log) committed(lsn queend.LSN) (<-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if lsn <= l.Durable() {
		return nil, nil
	}
	if l.err != nil {
		return nil, l.err
	}
	if l.taken != nil && lsn <= l.taken.last() {
		return l.taken.done, nil
	}
	i, _ := slices.BinarySearchFunc(l.queue, lsn, func(g *group, lsn queend.LSN) int {
		if g.last() < lsn {
			return -1
		}
		return 1
	})
	switch {
	case i < len(l.queue):
		return l.queue[i].done, nil
	case l.closing:
		return nil, ErrClosed
	}
	return nil, fmt.Errorf("log: wait for LSN %d, the last one is %d", lsn, l.last)
}

// Err returns the error that stopped the log, or nil while it runs.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Roll asynchronously starts a new generation after the last appended record. It does nothing if
// the newest generation is empty.
func (l *Log) Roll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.roll()
}

// roll is Roll for a caller that holds mu.
func (l *Log) roll() {
	newest := l.gens[len(l.gens)-1].first
	for _, g := range l.queue {
		if g.roll {
			newest = g.first
		}
	}
	if l.taken != nil && l.taken.roll {
		newest = max(newest, l.taken.first)
	}
	if l.err != nil || l.closing || newest > l.last {
		return
	}
	l.push(&group{first: l.last + 1, roll: true})
	notify(l.wake)
}

// Close commits the queued records, syncs them in every mode, and writes the clean-shutdown mark.
// It also returns the failure of an earlier commit.
func (l *Log) Close() error {
	l.mu.Lock()
	l.closing = true
	l.mu.Unlock()
	notify(l.wake)
	<-l.stopped
	l.filling.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == ErrClosed {
		return nil
	}
	return l.err
}
