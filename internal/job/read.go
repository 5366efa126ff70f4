package job

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/membudget"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// reader answers questions about jobs in the rounds of a plan (see outcome.Reader).
type reader struct {
	outcome.Reader
	svc   *Service
	ctx   context.Context
	scope Scope
	queue *state.Queue // nil if it does not exist, although it may have timers

	payloads bool // the caller wants them
	searched int  // partitions, for jobs whose own was not named

	owners map[idInHome]idOwner // see ownerOfID

	// What load must do besides reading.
	unhashed  map[string][]string // by id, the keys of its timers without a hash; nil until they are read
	unmatched map[filterQuestion]segment.Message
	matches   map[filterQuestion]bool
}

// newReader returns a reader that the caller must release.
func (svc *Service) newReader(ctx context.Context, scope Scope) *reader {
	r := &reader{svc: svc, ctx: ctx, scope: scope}
	r.State, r.Lookup = svc.state, svc.store.NewLookupUntil(ctx).For(engine.TaskOf(ctx))
	r.Messages = svc.store.NewLoader(r.Lookup.Patience)
	return r
}

// release drops what the reader has read. It may be used again.
func (r *reader) release() {
	r.Lookup.Release()
	r.Messages.Reset()
	r.matches, r.unhashed = nil, nil
}

// plan repeats a step under the lock until it has needed nothing from the disk. Only then does its error count. A step
// that changes the state must check Ready first.
func (r *reader) plan(step func() error) error {
	var refused error
	err := r.svc.engine.PlanFor(engine.TaskOf(r.ctx), func() bool {
		r.Now, r.Ready = r.svc.engine.Now(), true
		r.queue = r.State.Queue(r.scope.Tenant, r.scope.Queue)
		if r.queue != nil && r.queue.IsInternal() {
			refused = engine.NoSuchQueue(r.scope.Queue)
			return true
		}
		if r.queue != nil && r.scope.Group == state.QueueMode {
			if g := r.queue.GroupOrHeir(state.QueueMode); g != nil { // J12
				r.scope.Group = g.Name
			}
		}
		refused = step()
		return r.Ready
	}, r.load)
	return cmp.Or(err, r.Err, refused)
}

func (r *reader) load() error {
	if err := engine.MayWait(r.ctx); err != nil {
		return err
	}
	if r.ctx.Err() != nil {
		return engine.ErrReadDeadline
	}
	for id, keys := range r.unhashed {
		if keys != nil {
			continue
		}
		keys, err := r.svc.timers.FindUnhashed(r.ctx, r.queueKey(), []byte(id))
		if err != nil {
			return err
		}
		r.unhashed[id] = append([]string{}, keys...)
	}
	for question, m := range r.unmatched {
		if r.matches == nil {
			r.matches = map[filterQuestion]bool{}
		}
		r.matches[question] = r.svc.engine.Matches(question.filter, r.scope.Queue, question.partition, &m)
	}
	r.unmatched = nil
	return store.LoadBoth(r.Lookup, r.Messages)
}

func (r *reader) queueKey() state.QueueKey {
	return state.QueueKey{Tenant: r.scope.Tenant, Name: r.scope.Queue}
}

// message returns a retained message with its payload as stored.
func (r *reader) message(p *state.Partition, off queend.Offset) (m segment.Message, found bool) {
	m, found, ready := r.Messages.Get(p, off)
	return m, r.Needs(ready) && found
}

// groups returns the groups that the scope stands for, by name. One that is not registered gets a stand-in.
func (r *reader) groups() []*state.Group {
	q := r.queue
	if q == nil {
		q = &state.Queue{}
	}
	if r.scope.Group == "" && len(q.Groups) > 0 {
		active := slices.Collect(q.ActiveGroups)
		if len(active) == 0 {
			active = slices.Collect(q.AllGroups)
		}
		slices.SortFunc(active, func(a, b *state.Group) int { return strings.Compare(a.Name, b.Name) })
		return active
	}
	name := state.OrQueueMode(r.scope.Group)
	if g := q.Groups[name]; g != nil {
		return []*state.Group{g}
	}
	return []*state.Group{{Queue: q, Name: name, Seed: state.BeforeAll, Start: state.BeforeAll}}
}

// isUnknown reports whether a group is a stand-in beside registered ones, so that its name may be a mistake.
func isUnknown(g *state.Group) bool { return g.ID == 0 && len(g.Queue.Groups) > 0 }

// listedGroups is how many groups a refusal names.
const listedGroups = 10

// group is groups for a request that concerns one.
func (r *reader) group() (*state.Group, error) {
	all := r.groups()
	if len(all) == 1 {
		return all[0], nil
	}
	var names []string
	for _, g := range all[:min(len(all), listedGroups)] {
		names = append(names, g.Name)
	}
	return nil, badRequest("queue %q has %d consumer groups, so group must name one, such as %q",
		r.scope.Queue, len(all), names)
}

// lookUp returns the status of a job for the one group of the scope, and with it a refusal if it is unknown.
func (r *reader) lookUp(ref *Ref) (status, error) {
	g, err := r.group()
	if err != nil {
		return status{}, err
	}
	v := r.find(g, ref)
	if r.Ready && v.State == "" {
		return v, r.notFound(ref)
	}
	return v, nil
}

// maxErrorBytes bounds the error that a job takes from its dead letter.
const maxErrorBytes = 4 << 10

// present makes the job of a status fit for a client. The caller does not hold the lock.
func (r *reader) present(v *status) Job {
	job, keys := v.Job, r.svc.engine.Keys
	job.Error = delivery.Shorten(keys.DecryptText(job.Error), maxErrorBytes)
	job.LastError = keys.DecryptText(job.LastError)
	for _, value := range [...]*[]byte{&job.Progress, &job.Result, &job.Payload} {
		plain, _ := keys.Decrypt(*value)
		*value = bytes.Clone(plain) // or it would keep a whole block in memory
	}
	job.Name, job.History = nameOf(v.headers), r.presentHistory(v.history)
	job.ID, job.Current.ID = bytes.Clone(job.ID), bytes.Clone(job.Current.ID)
	times := [...]*int64{&job.CreatedAt, &job.StartedAt, &job.NextAttemptAt, &job.LeaseExpiresAt, &job.EndedAt}
	for _, at := range times {
		if *at != 0 {
			*at = r.State.Clock.Wall(*at)
		}
	}
	return job
}

// MaxIDs bounds the jobs of one Query, and of one page.
const MaxIDs = 1000

// maxValueBytes bounds the progress, results and payloads in one response. The first job has them in any case.
const maxValueBytes = 8 << 20

// Query asks for the state of some jobs.
type Query struct {
	Scope
	Jobs      []Ref
	WaitMS    int64           // how long to wait until all are final (J3)
	Gone      <-chan struct{} // ends that wait if it is closed
	Payloads  bool
	History   bool // J10
	MustExist bool // an unknown id is refused
}

// Get returns the jobs of a query in its order. One that is unknown has no State.
func (svc *Service) Get(ctx context.Context, q Query) ([]Job, error) {
	if len(q.Jobs) > MaxIDs {
		return nil, badRequest("a request may ask for at most %d jobs, got %d", MaxIDs, len(q.Jobs))
	}
	r := svc.newReader(ctx, q.Scope)
	defer r.release()
	page := valuePage{jobs: make([]Job, 0, len(q.Jobs))}
	if q.WaitMS > 0 {
		var ended *valuePage
		if len(q.Jobs) == 1 && !q.Payloads && !q.History { // the look-up that ends its wait is the response
			ended = &page
		}
		if err := r.await(q.Jobs, q.WaitMS, q.Gone, ended); err != nil {
			return nil, err
		}
	}
	r.payloads = q.Payloads
	for i := len(page.jobs); i < len(q.Jobs); i++ {
		var v status
		err := r.planJob(&q.Jobs[i], func() (err error) {
			v, err = r.lookUp(&q.Jobs[i])
			if err == nil && q.History && v.State != "" {
				r.addHistory(&v)
			}
			return err
		})
		if engine.IsNotFound(err) && v.Group != "" && !q.MustExist {
			err = nil
		}
		if err == nil {
			err = page.add(r, &v)
		}
		if err != nil {
			return nil, cmp.Or(svc.confirm(ctx), err)
		}
		r.release()
	}
	return page.jobs, svc.confirm(ctx)
}

// confirm is AwaitAll for a request that has changed nothing.
func (svc *Service) confirm(ctx context.Context) error {
	err := svc.engine.AwaitAll(ctx)
	if errors.Is(err, engine.ErrRetired) {
		return engine.ErrNotLeader
	}
	return err
}

// valuePage collects the jobs of a response, and charges their values to the request.
type valuePage struct {
	jobs  []Job
	bytes int
}

func (p *valuePage) add(r *reader, v *status) error {
	size := len(v.Progress) + len(v.Result) + len(v.Payload) + v.historyBytes()
	if len(p.jobs) > 0 && p.bytes+size > maxValueBytes {
		v.Progress, v.Result, v.Payload, v.history, v.Incomplete, size = nil, nil, nil, nil, true, 0
	}
	size += len(v.ID) + len(v.Current.ID) + min(len(v.Error), maxErrorBytes)
	p.bytes += size
	if err := r.charge(2 * int64(size)); err != nil {
		return err
	}
	if err := cmp.Or(r.checkKey(v.Result), r.checkKey(v.Progress), r.checkLogKeys(v)); err != nil {
		return err
	}
	p.jobs = append(p.jobs, r.present(v))
	return nil
}

// charge is membudget.Share.Take, but does not wait within a commit batch.
func (r *reader) charge(bytes int64) error {
	memory := membudget.From(r.ctx)
	if memory.Try(bytes) {
		return nil
	}
	if err := engine.MayWait(r.ctx); err != nil {
		return err
	}
	return memory.Take(bytes)
}

// checkKey refuses to show a result or progress that no key decrypts (R101). Format 6 has no mark, so in a
// queue that does not encrypt an envelope without one counts as the worker's own. The caller does not hold the lock.
func (r *reader) checkKey(stored []byte) error {
	if !encryption.IsEnvelope(stored) || r.svc.engine.Keys.CanDecrypt(stored) {
		return nil
	}
	var encrypts bool
	r.svc.engine.Locked(func() { encrypts = r.queue != nil && r.queue.Options.EncryptionEnabled })
	if !encrypts && !encryption.IsMarked(stored) {
		return nil
	}
	return r.svc.engine.KeyRefusal("the result or progress of a job")
}

// OfMessage returns the job of a retained message for each group of a scope, without its values.
func (svc *Service) OfMessage(ctx context.Context, scope Scope, partition queend.ID, off queend.Offset) ([]Job, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	var all []status
	err := r.plan(func() error {
		all = nil
		p := svc.state.PartitionByUUID(partition)
		if p == nil || p.Queue != r.queue || !retains(p, off) {
			return nil
		}
		s := r.subjectAt(p, off)
		for _, g := range r.groups() {
			all = append(all, r.follow(g, s))
		}
		return nil
	})
	jobs := make([]Job, len(all))
	for i := range all {
		all[i].Progress, all[i].Result = nil, nil
		if all[i].State == continued {
			all[i].State = Suspended
		}
		jobs[i] = r.present(&all[i])
	}
	return jobs, err
}
