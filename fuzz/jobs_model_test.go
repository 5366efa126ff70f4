package fuzz

import (
	"fmt"
	"slices"
	"strings"

	"queend"
	"queend/internal/queue/consume"
)

// jobModel is docs/rules/parallel-rules.md for one queue. It knows no cursor, only jobs and their states.
type jobModel struct {
	jobOptions
	now     int64
	ordered bool        // the queue is switched to ordered delivery
	jobs    []*modelJob // in the order of their pushes
	groups  []*jobGroup
	letters []*jobLetter

	scheduled []*modelJob // they have no partition yet
	unfired   []*modelJob // the last with each id that was cancelled then
	archive   *archive
}

// jobOptions stay the same throughout a sequence. Times are in seconds.
type jobOptions struct {
	retryLimit, maxDeliveries  int64
	backoff, delayed           int64
	retention, keepCompleted   int64
	priorities                 bool
	lifetimes, filesExpired    bool
	switches, limits, receives bool // the sequence has such commands
	follows                    bool // it has commands about single jobs, and checks their states
	reuses                     bool // with follows: it uses ids again, with replace and timers
	maxRun, keepResults        int64
	window                     int64 // of deduplication
}

type modelJob struct {
	id, pool, partition string
	offset              queend.Offset
	priority            int32
	pushed, expires     int64
	matches             bool      // the filter of a group
	only                *jobGroup // it was replayed to this group alone
	removed             bool
	isIDOffloaded       bool             // only the bucket has its id
	cancels             map[string]int64 // their times, by group; "" stands for all
	isReplaced          bool             // the cancel for all is that of a push with replace
	getsNoLetter        bool             // it had expired when such a push came

	serial     int // is in the payload, and tells it from others with its id
	ttl        int64
	replaces   bool
	first      *modelJob // before its first replay
	replayedAt int64     // when a replay has last given it its id back
	cancelled  *life     // if it has ended as a timer
	modelTimer
}

func (j *modelJob) String() string { return fmt.Sprintf("%s@%s:%d", j.id, j.partition, j.offset) }

// pinnedName is the partition of the job for a pinned pop (P1).
func (j *modelJob) pinnedName() string {
	if strings.Contains(j.partition, "~p") {
		return j.pool
	}
	return j.partition
}

// key is the job's key under a flow policy whose separator is "/".
func (j *modelJob) key() string { return strings.Split(j.pinnedName(), "/")[0] }

type jobGroup struct {
	name             string
	filtered, paused bool
	limit, keyLimit  int // of running jobs; 0: none
	tasks            []*task
	registered       int64
}

// task is a job with its state for one group (P2).
type task struct {
	*modelJob
	taskState
	group *jobGroup
	life  *life
}

type taskState struct {
	done                         bool
	passed                       bool      // it is doomed, and the broker has moved past it
	lease                        queend.ID // zero once an ack has ended it
	received                     bool
	claimed                      int64
	until                        int64 // the end of the lease or of the retry delay
	deliveries, failures, losses int64
	counted                      bool // losses includes the last delivery
	givenBack                    bool // a pop has claimed it in vain, so it may count as open
	lastError                    string
}

func (t *task) String() string { return fmt.Sprintf("%v %+v", t.modelJob, t.taskState) }

func those[T any](all []T, test func(T) bool) (passed []T) {
	for _, x := range all {
		if test(x) {
			passed = append(passed, x)
		}
	}
	return passed
}

func (m *jobModel) add(j *modelJob) {
	m.jobs = append(m.jobs, j)
	for _, g := range m.groups {
		if j.only == nil || j.only == g {
			m.addTask(g, j)
		}
	}
}

func (m *jobModel) addTask(g *jobGroup, j *modelJob) *task {
	t := &task{modelJob: j, group: g}
	t.life = &life{facts: func() facts { return m.factsOf(t) }}
	g.tasks = append(g.tasks, t)
	return t
}

// tasks returns those of all groups that pass a test.
func (m *jobModel) tasks(test func(*task) bool) (all []*task) {
	for _, g := range m.groups {
		all = append(all, those(g.tasks, test)...)
	}
	return all
}

func (m *jobModel) running(t *task) bool { return !t.done && !t.lease.IsZero() && m.now < t.until }

func (m *jobModel) holds(t *task, lease queend.ID) bool { return m.running(t) && t.lease == lease }

func (t *task) pending() bool { return !t.done && !t.removed }

func (t *task) open() bool { return !t.done && t.deliveries > 0 }

func (t *task) unmatched() bool { return t.group.filtered && !t.matches && t.only == nil }

// doomed reports whether a job is only left to be passed. The rules do not say which pop does that (FL46, G10).
func (m *jobModel) doomed(t *task) bool {
	unwanted := t.removed || t.expires <= m.now || t.unmatched() || t.cancelledAt() != 0
	return unwanted && !t.done && !m.running(t)
}

// owed reports whether the group has certainly yet to finish a retained job.
func (m *jobModel) owed(t *task) bool { return t.pending() && !m.doomed(t) }

// ready reports whether nothing of the job itself holds it back.
func (m *jobModel) ready(t *task) bool {
	return m.owed(t) && t.until <= m.now && t.pushed+m.delayed*second <= m.now
}

// behind reports whether a new job of an ordered queue follows one that passes a test (P11).
func (m *jobModel) behind(t *task, test func(*task) bool) bool {
	return m.ordered && t.deliveries == 0 && slices.ContainsFunc(t.group.tasks, func(other *task) bool {
		return other.partition == t.partition && other.offset < t.offset && test(other)
	})
}

// places returns how many more jobs like t may run under the group's flow policy (P7).
func (m *jobModel) places(t *task) int {
	g, places := t.group, noLimit
	running := those(g.tasks, m.running)
	if g.limit > 0 {
		places = g.limit - len(running)
	}
	if g.keyLimit > 0 {
		places = min(places, g.keyLimit-len(those(running, func(other *task) bool { return other.key() == t.key() })))
	}
	return places
}

// suspect reports whether a job has lost a delivery, not counting one that runs (A3).
func (m *jobModel) suspect(t *task) bool {
	if m.running(t) && t.counted {
		return t.losses > 1
	}
	return t.losses > 0 && !t.done
}

// survive notes that the last delivery was not lost.
func (t *task) survive() {
	if t.counted {
		t.losses, t.counted = t.losses-1, false
	}
}

// maySettle is the table of P2. A zero lease is none.
func (m *jobModel) maySettle(t *task, lease queend.ID, signal consume.Signal) bool {
	switch {
	case !lease.IsZero():
		return m.holds(t, lease)
	case signal == consume.Completed:
		return !t.done
	}
	return t.open()
}

// givesUp reports whether a signal makes a dead letter of a job.
func (m *jobModel) givesUp(t *task, signal consume.Signal) bool {
	exhausted := signal == consume.Failed && t.failures >= m.retryLimit
	isLast := exhausted || signal == consume.DLQ
	return isLast && t.cancelledAt() == 0
}

// maxBackoffFactor bounds the doubling of the retry delay.
const maxBackoffFactor = 4

// handBack is a failure with retries left, or a retry (A2).
func (m *jobModel) handBack(t *task, item *consume.AckItem) {
	t.survive()
	t.lease, t.received, t.until = queend.ID{}, false, m.now
	if item.Signal == consume.Failed {
		t.until += m.backoff * second * min(int64(1)<<t.failures, maxBackoffFactor)
		t.failures++
	}
	if item.DelayMS >= 0 {
		t.until = m.now + item.DelayMS*millisecond
	}
	t.lastError = orText(item.Error, t.lastError)
}

// overtaken reports whether a group has a finished job after an unfinished one, by two tests (P11).
func (m *jobModel) overtaken(unfinished, finished func(*task) bool) bool {
	return slices.ContainsFunc(m.tasks(unfinished), func(t *task) bool {
		return slices.ContainsFunc(t.group.tasks, func(later *task) bool {
			return later.partition == t.partition && later.offset > t.offset && finished(later)
		})
	})
}
