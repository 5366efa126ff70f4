package delivery

import (
	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/sched"
)

// Dispatcher tracks leases and waiting requests, and keeps the ready queue of every group up to
// date. The state lock guards it.
type Dispatcher struct {
	engine *engine.Engine
	state  *state.State

	leases   map[queend.ID]*lease
	ends     leaseEnds
	waiters  map[uint64]*Waiter // by arrival number
	arrivals uint64
	turns    uint64 // see ByPriority
	Fetches  fetchWaiters
	Closing  bool // no request may park any more

	OnLeaseEnd func(queend.ID) // called when a lease holds nothing any more

	OpenJobsBytes int64                       // an estimate of the memory of all open jobs
	lapsed        recent[queend.ID, struct{}] // see Lapsed

	unions map[*state.Partition]jobUnion // only of partitions with open jobs and several groups

	// What the broker has observed since it started or took the lead, for operators. No delivery depends on it.
	Started  int64
	workers  recent[workerKey, Worker]
	failures recent[failureKey, Failure]

	scopedLabels map[*state.Label]bool // the labels with a scope, which cannot be found by namespace and task

	flows map[*state.Flow]bool
	wide  map[*state.Group]bool // see BacklogBytes

	readinessTimer uint8 // examines a partition; Key.A is its number, and Key.B the group
	deadlineTimer  uint8 // ends a wait; Key.A is the waiter's arrival number
	wakeTimer      uint8 // makes a waiter try again; Key.A is its arrival number
	pauseTimer     uint8 // checks whether a pause is over; Key.A is the group
	flowTimer      uint8 // checks whether a key has a token or its pause is over; Key.A is the group
}

// New returns a Dispatcher. Call Restore after recovery.
func New(e *engine.Engine) *Dispatcher {
	d := &Dispatcher{
		engine: e, state: e.State, scopedLabels: map[*state.Label]bool{}, flows: map[*state.Flow]bool{},
		leases: map[queend.ID]*lease{}, waiters: map[uint64]*Waiter{}, Fetches: fetchWaiters{},
		unions: map[*state.Partition]jobUnion{}, wide: map[*state.Group]bool{},
	}
	d.readinessTimer = e.Wheel.Register(d.onReadinessTimer)
	d.deadlineTimer, d.wakeTimer = e.Wheel.Register(d.onWaiterTimer), e.Wheel.Register(d.onWaiterTimer)
	d.pauseTimer, d.flowTimer = e.Wheel.Register(d.onPauseTimer), e.Wheel.Register(d.onFlowTimer)
	d.ends = leaseEnds{timer: e.Wheel.Register(d.onLeaseTimer), armedAt: state.Never}
	return d
}

// Group is the delivery state of one group.
type Group struct {
	Ready    ReadyQueue
	Reads    Reads // the running disk reads of pops that may leave messages deliverable
	Alarms   alarms
	Hints    map[queend.PartitionID]Hint // what has been read from disk about partitions
	Waiters  WaitList                    // pops of the whole queue
	coming   comingPop
	Pinned   map[string]*WaitList
	labels   []*state.Label
	AckRate  ackRate
	Polls    Polls
	Progress traffic.Tally                // messages that its cursors have passed
	Damaged  map[queend.PartitionID]error // partitions whose next message cannot be read
	Moves    map[queend.PartitionID]Move
	Hasty    Exhausted // messages that have used up their retries without a delay
	Expired  uint64    // messages that its cursors have passed because they had expired (FL46)
	Filtered uint64    // or because they did not match its filter (G7)
	turn     uint64    // when a pop with byPriority last chose it, by Dispatcher.turns

	HasAcked  bool // the holder of a lease has completed one of its messages outside a cycle (ST46)
	HasCycled bool // a stream cycle has acked one

	SoughtAt int64 // when a seek last moved it under this leader, or 0

	isWide bool // it is in Dispatcher.wide

	scheduled *scheduled // takes the place of Ready under a flow policy, or with priorities or jobs; else nil
	leased    int        // its cursors and jobs with a lease, live or expired
	isolation *isolation // nil while no message is suspected of crashing a worker

	OpenJobs  int64 // delivered and not done (P8)
	retryLead int   // how many more of its recent claims began with a retry
	JobBatch  int   // how many jobs its last pop wanted, which tells how many pops to wake
	jobs      jobIndexes
	crowded   ReadyQueue // the partitions whose new jobs wait for room
}

// Arm sets a timer that examines a partition for a group at due or earlier. It ignores a deleted
// partition.
func (d *Dispatcher) Arm(p *state.Partition, g *state.Group, due int64) {
	if p.Listed && Of(g).Alarms.set(p.ID, due) {
		d.engine.Wheel.Schedule(due, sched.Key{Kind: d.readinessTimer, A: uint64(p.ID), B: uint64(g.ID)})
	}
}

// Of returns the delivery state of a group.
func Of(g *state.Group) *Group {
	if g.Local == nil {
		g.Local = new(Group)
	}
	return g.Local.(*Group)
}

// onReadinessTimer examines a partition whose delay may have ended, or the lease of one of its jobs.
func (d *Dispatcher) onReadinessTimer(now int64, k sched.Key) {
	g := d.state.Groups[queend.GroupID(k.B)]
	if g == nil || !Of(g).Alarms.Fire(queend.PartitionID(k.A), now) {
		return
	}
	if p := d.state.Partitions.Get(queend.PartitionID(k.A)); p != nil {
		d.UpdateReadiness(p, g)
	}
}

// CountWaiting counts the parked pops, the parked fetches and the leases, expired ones included.
func (d *Dispatcher) CountWaiting() (pops, fetches, leases int) {
	for _, w := range d.waiters {
		if w.Parked != nil {
			pops++
		}
	}
	return pops, d.Fetches.count(), len(d.leases)
}
