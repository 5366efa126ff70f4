package backup

import (
	"cmp"
	"errors"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in offload*.go moves old messages into objects in the bucket, and removes those objects again (OS17 to
// OS32). Package store reads them, and no request waits for the Offloader.
//
// A pass takes one queue. It chooses partitions (offloadsurvey.go), and copies their messages into objects
// (offloadpass.go, offloadupload.go). Objects with much that is removed are rewritten (offloadrewrite.go), and unused
// ones are deleted much later (offloadcleanup.go).

// Offloader runs the jobs. In a cluster only the leader changes objects, and every member checks that it can read them.
type Offloader struct {
	engine  *engine.Engine
	state   *state.State
	store   *store.Store
	shipper *Shipper

	// Eager makes every round offload all flushed messages of all queues, whatever their options. It is for tests.
	Eager bool

	// running guards this block. While it is free, an object without runs will never get any.
	running   sync.Mutex
	passAt    map[queend.QueueID]int64 // when each queue had its last pass, unless the next is due at once
	rewriteAt int64                    // when to look for objects to rewrite; like all these, a value of Config.Now
	lackingAt int64                    // since when every attempt has ended with errVoterLacks, or 0
	cleaned   cleaned

	checkedAt int64 // only CheckIfDue uses it

	mu       sync.Mutex // guards the rest, and is never held while another lock is taken
	eligible int64
	kept     Kept
	checked  bool
	unread   error // the result of the last check
}

// NewOffloader returns a Offloader.
func NewOffloader(e *engine.Engine, st *store.Store, shipper *Shipper) *Offloader {
	return &Offloader{engine: e, state: e.State, store: st, shipper: shipper}
}

// RunIfDue does one round of the work on objects.
func (svc *Offloader) RunIfDue() (err error) {
	svc.running.Lock()
	defer svc.running.Unlock()
	if svc.engine.Bucket != nil && svc.engine.Plans() {
		now := svc.engine.Config.Now()
		err = svc.engine.Tasks.Attempt(engine.TaskObjectCleanup, func() error { return svc.cleanUpIfDue(now) })
		err = cmp.Or(err, svc.engine.Tasks.Attempt(engine.TaskOffload, func() error {
			return svc.awaitVoters(now, svc.move(now))
		}))
	}
	return cmp.Or(err, svc.retireFiles())
}

// reportsWait is how long the members get to check the bucket, as they must after an election or when the first queue
// gets the option.
const reportsWait = 30 * state.Second

// awaitVoters returns the outcome of an attempt. It is no failure that the members' reports are not there yet.
func (svc *Offloader) awaitVoters(now int64, err error) error {
	if !errors.Is(err, errVoterLacks) {
		svc.lackingAt = 0
	} else if svc.lackingAt = cmp.Or(svc.lackingAt, now); now-svc.lackingAt < reportsWait {
		return nil
	}
	return err
}

// objectsPerStep bounds each kind of work in a round, so that a long backlog of one does not hold up the others.
const objectsPerStep = 4

// move does the steps that upload objects. A step that fails does not stop the others.
func (svc *Offloader) move(now int64) error {
	if _, works := svc.shipper.Writing(); !works && !svc.engine.Tasks.Failing(engine.TaskBackupLog) {
		return nil // its first attempt has not ended yet
	}
	return cmp.Or(svc.uploadFiles(), svc.passAll(now), svc.rewriteIfDue(now))
}

// eachObject calls visit for the objects under the lock, which it releases now and then, until visit returns false.
func (svc *Offloader) eachObject(visit func(*state.Object) (more bool)) {
	svc.engine.LockedFor(engine.TaskOffload, func() {
		visited := 0
		for o := range svc.state.Objects.All() {
			if !visit(o) {
				return
			}
			if visited++; visited%state.WalkStep == 0 {
				svc.engine.Unlocked(func() {})
			}
		}
	})
}

// change commits a change to objects that exist. Only this service removes objects, but a purge may change them too.
func (svc *Offloader) change(numbers []queend.FileID, change func(o *state.ObjectInfo, now int64)) {
	svc.engine.LockedFor(engine.TaskOffload, func() {
		rec := svc.engine.Begin()
		for _, number := range numbers {
			info := svc.state.Objects.Get(number).ObjectInfo
			change(&info, rec.Timestamp)
			rec.Add(&state.ObjectSet{ObjectInfo: info})
		}
		svc.engine.Commit(rec)
	})
}

func (svc *Offloader) lineage() (l Lineage, err error) {
	svc.engine.LockedFor(engine.TaskOffload, func() { l, err = ReadLineage(svc.state) })
	return l, err
}
