package fuzz

import (
	"maps"
	"slices"
	"strings"

	"queend"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// model computes the responses that docs/rules/rules.md requires (S12, S19 and S20). It keeps every
// message forever and scans all of them each time, which is slow but easy to verify. Times are
// in microseconds. Its timestamps have the same order as the broker's and differ from them by
// less than a millisecond.
type model struct {
	now, last   int64
	rules       settings
	queues      map[string]*mQueue
	labels      map[mLabelKey]*mLabel
	deadLetters []*mDeadLetter // in order of creation
	parts       int            // partitions ever made
	command     int            // number of the present command
	replayed    []string       // the payloads that have a copy, which an erasure may leave

	rows         mRows
	versions     map[mKey][]int64 // all that a key has had
	versionGiven map[int64]int    // by which command
	timers       map[mKey]*mTimer
	wasEncrypted []string // the deleted queues that come back encrypted (T27)
	noFiring     bool
	stream       *mStream // nil until it is registered
	window       mWindow
	system       mClock
}

// settings are the broker settings that the rules depend on.
type settings struct {
	WindowBatch int64
	Quiet       bool
	TxnWindow   int64 // seconds
	PopMaxBytes int64
	Encrypts    bool
	CleanupDays int64 // 0: off
	Canary      bool  // breaks one rule of the model, to test the comparison
}

type mQueue struct {
	m        *model
	name     string
	opts     state.Options
	ns, task string
	parts    map[string]*mPart
	order    []*mPart
	groups   map[string]*mGroup
	flows    map[string]*mFlow    // by group
	lost     map[string]lossRange // by group
	grown    bool                 // the present command has pushed to it

	archive         *archive
	dropped         []*mPart          // by cleanup
	cancelledTimers map[jobName]*life // the last job with each id that was cancelled as a timer

	lastFired     int  // the last command in which a timer has fired into it
	firedTogether bool // several have in one command, and may or may not count as one push
}

type mPart struct {
	coldLasts []int // the last offsets of its cold runs, which the broker chooses

	n       int // order of creation among all
	q       *mQueue
	name    string
	uuid    queend.ID // zero until the broker has reported it
	created int64
	msgs    []*mMsg
	first   int // the messages before it are placeholders for those of removed partitions (R94)
	start   int // first retained
	cursors map[*mGroup]*mCursor
	lastUse int64

	metadata map[*mGroup]string // of positions
}

type mMsg struct {
	off       int
	time      int64
	createdAt int64 // by the system clock
	id        queend.ID
	txn       string
	payload   string
	headers   string
	trace     queend.ID
	producer  *string
	encrypted bool
	options   produce.MessageOptions
	only      string // the group that it is reserved for (A13), or ""

	first             *mMsg            // before its first replay
	isCancelledForAll bool             // see facts
	replayedAt        int64            // when a replay has last given it its id back
	lives             map[string]*life // by group
	cancels           map[string]int64 // their times, by group; "" stands for all
}

type mGroup struct {
	name        string
	q           *mQueue
	conflation  bool
	seed, start int64
	seedMax     int  // partitions up to this number existed at registration
	hasAcked    bool // under a lease, outside a cycle (ST46)
	popped      bool
	hasCycled   bool
	pausedUntil int64
	filter      int             // in filters
	expired     uint64          // messages that it has passed since the broker started (FL46)
	unsure      map[*mPart]bool // partitions where the cursor may have moved to the end (R9)
	deliveries  []*mDelivery    // those that can show which message crashes workers (A3)
	registered  int64
	passedBy    map[*mPart]int // the command during which some pop has last passed heads of a partition
}

type mLabelKey struct{ ns, task, group string }

type mLabel struct {
	mLabelKey
	conflation bool
	seed       int64
	stale      bool
}

// mCursor is the position and the lease of one group on one partition.
type mCursor struct {
	committed              int
	lastDelivery           int64
	settled                queend.ID
	settledFrom, settledTo int
	lease                  queend.ID
	until                  int64
	batchEnd               int
	conflated              bool
	retry                  int64
	retryFor               int            // the message that retry counts for (A14)
	failures               *map[int]int64 // of the other messages; nil: none
	notBefore              int64
	attempts               int64
	spanStart, spanEnd     int // last delivered, when attempts > 0
	isolate, headOff       int
	headCount              int64
	errors                 *mErrors // nil: none
	marks                  *mMarks  // nil: none
}

type mDeadLetter struct {
	id       queend.ID // zero until the broker has reported it
	q        *mQueue
	group    string
	part     *mPart
	msg      *mMsg
	text     string
	last     string // the worker's last error, if text is not
	retries  int64
	attempts int64
	failedAt int64
	command  int // number of the command that created it
}

const (
	always       = int64(-1) << 62
	second       = state.Second
	millisecond  = state.Millisecond
	implicitTime = 60 // default lease time in seconds, for a queue that was never configured
)

func newModel(now int64, s settings) *model {
	return &model{
		system: mClock{delayed: map[string]int64{}, named: map[string]int64{}, fired: map[int64]bool{}},
		now:    now, rules: s, queues: map[string]*mQueue{}, labels: map[mLabelKey]*mLabel{},
		rows: mRows{}, versions: map[mKey][]int64{}, versionGiven: map[int64]int{}, timers: map[mKey]*mTimer{},
	}
}

// timestamp returns the time of the next record.
func (m *model) timestamp() int64 {
	m.last = max(m.now, m.last+1)
	return m.last
}

// clock returns the current time, which is never before the last timestamp.
func (m *model) clock() int64 { return max(m.now, m.last) }

func (m *model) newQueue(name string) *mQueue {
	return &mQueue{
		name: name, opts: state.DefaultOptions(), parts: map[string]*mPart{}, groups: map[string]*mGroup{}, flows: map[string]*mFlow{},
		m: m, archive: &archive{}, cancelledTimers: map[jobName]*life{},
	}
}

// queue finds or makes a queue, as a push or a pop does.
func (m *model) queue(name string) *mQueue {
	if q := m.queues[name]; q != nil {
		return q
	}
	q := m.newQueue(name)
	q.opts.LeaseTime, q.opts.EncryptionEnabled = implicitTime, m.encrypts(name)
	ns, rest, _ := strings.Cut(name, ".")
	q.ns = ns
	q.task, _, _ = strings.Cut(rest, ".")
	m.queues[name] = q
	m.labelGroups(q)
	return q
}

// part finds or makes a partition.
func (m *model) part(q *mQueue, name string, now int64) *mPart {
	if p := q.parts[name]; p != nil {
		return p
	}
	m.parts++
	p := &mPart{n: m.parts, q: q, name: name, created: now, lastUse: now, cursors: map[*mGroup]*mCursor{}, metadata: map[*mGroup]string{}}
	for _, gone := range q.dropped {
		p.first = max(p.first, gone.end())
	}
	for p.start = p.first; p.end() < p.first; {
		p.msgs = append(p.msgs, &mMsg{off: p.end(), lives: map[string]*life{}})
	}
	q.parts[name] = p
	q.order = append(q.order, p)
	return p
}

// find returns a partition, nil when there is none.
func (m *model) find(queue, part string) *mPart {
	if q := m.queues[queue]; q != nil {
		return q.parts[orText(part, state.DefaultPartition)]
	}
	return nil
}

func orText(s, def string) string {
	if s == "" {
		return def
	}
	return s
}

func (p *mPart) end() int { return len(p.msgs) }

func (p *mPart) lastTime() int64 {
	if len(p.msgs) == 0 {
		return 0
	}
	return p.msgs[len(p.msgs)-1].time
}

// firstAt returns the first retained offset with a timestamp of at least t, or the end.
func (p *mPart) firstAt(t int64) int {
	for off := p.start; off < p.end(); off++ {
		if p.msgs[off].time >= t {
			return off
		}
	}
	return p.end()
}

// cursor returns the group's cursor on a partition, or the one that its registration implies
// (R40, R41).
func (g *mGroup) cursor(p *mPart) *mCursor {
	if r := p.cursors[g]; r != nil {
		return r
	}
	seed := g.start
	if p.n <= g.seedMax {
		seed = g.seed
	}
	if seed <= p.created {
		return &mCursor{committed: p.first - 1}
	}
	return &mCursor{committed: p.firstAt(seed) - 1}
}

// hasCursor reports whether the group has a position on the partition.
func (g *mGroup) hasCursor(p *mPart) bool {
	return g.popped && (p.n <= g.seedMax || p.cursors[g] != nil)
}

// set puts the group's cursor.
func (g *mGroup) set(p *mPart, r *mCursor, now int64) {
	r.passMarks()
	if r.isolate <= r.committed {
		r.isolate = 0
	}
	if r.headOff <= r.committed || r.headCount == 0 {
		r.headOff, r.headCount = 0, 0
	}
	if r.retry == 0 {
		r.retryFor = 0
	}
	if r.failures != nil {
		counts := maps.Clone(*r.failures)
		maps.DeleteFunc(counts, func(off int, _ int64) bool { return r.isDone(off) })
		r.failures = nil
		if len(counts) > 0 {
			r.failures = &counts
		}
	}
	r.errors = r.errors.keep(func(e mError) bool { return e.last > r.committed })
	groupPartition{g, p}.followDelivery(r, now)
	p.cursors[g] = r
	p.lastUse = now
}

func (r *mCursor) clone() *mCursor { c := *r; return &c }

func (r *mCursor) live(now int64) bool { return r != nil && !r.lease.IsZero() && now < r.until }

// endLease clears the lease but keeps the retry count and the delivered span.
func (r *mCursor) endLease() {
	r.lease, r.until, r.batchEnd, r.conflated = queend.ID{}, 0, 0, false
}

func (r *mCursor) forgetSpan() { r.attempts, r.spanStart, r.spanEnd = 0, 0, 0 }

// lastSpan is the last offset of the leased or last delivered batch, -1
// without one.
func (r *mCursor) lastSpan() int {
	switch {
	case !r.lease.IsZero():
		return r.batchEnd
	case r.attempts > 0:
		return r.spanEnd
	}
	return -1
}

// pending counts the retained messages above a cursor.
func (p *mPart) pending(committed int) int { return max(p.end()-max(committed+1, p.start), 0) }

// ackWindow returns how long an ack can refer to a transaction ID (R85).
func (m *model) ackWindow(q *mQueue) int64 {
	completed := q.opts.CompletedRetentionSeconds
	if q.opts.OffloadAfterSeconds > 0 { // OS21
		completed = min(completed, q.opts.OffloadAfterSeconds)
	}
	return max(q.opts.DedupWindowSeconds, completed, m.rules.TxnWindow) * second
}

// lookup finds the lowest offset in [lo, hi] with the id, timestamped since.
func (p *mPart) lookup(txn string, since int64, lo, hi int) (int, bool) {
	for off := max(lo, 0); off <= hi && off < p.end(); off++ {
		if p.msgs[off].txn == txn && p.msgs[off].time >= since {
			return off, true
		}
	}
	return -1, false
}

// names lists the queues in order.
func (m *model) names() []string {
	var names []string
	for name := range m.queues {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
