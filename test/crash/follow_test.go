//go:build linux

package crash

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"queend"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/test/fusedisk"
)

const (
	followedQueue   = "followed"
	noticeQueue     = "notices" // its onFailure
	digitsPartition = "digits"
)

var followedScope = job.Scope{Tenant: state.DefaultTenant, Queue: followedQueue}

// followedJobs are its ids. A small letter has an ordered partition of its own, the digits share one, and a
// capital is in the pool.
const followedJobs = "abcdef123ABCDEFGH"

// followScript has every call of TestPowerCutWhileJobsAreFollowed, with the states that it changes. A state is
// followed by "!" for a requested cancel, by "~" and the progress, by ":" and the result, by "-" if that has
// outlived its message, and by "+" and the outcome of each attempt that has a log. Each failure sends a notice.
var followScript = []struct{ op, jobs, changes string }{
	{"notify", "", ""},
	{"push", "abcd", "a=waiting b=waiting c=waiting d=waiting"},
	{"pop", "a", "a=running"},
	{"complete", "a", "a=completed:1"},
	{"cancel", "b", "b=cancelled"},
	{"pop", "c", "c=running"},
	{"progress", "c", "c=running~40"},
	{op: "checkpoint"},
	{"cancel", "c", "c=running!~40"},
	{"give-up", "c", "c=cancelled~40"},
	{"pop", "d", "d=running"},
	{"give-up", "d", "d=failed"},
	{"retry", "d", "d=waiting"},
	{"schedule", "e", "e=scheduled"},
	{"cancel-for-group", "e", "e=cancelled"},
	{"fire", "e", ""},
	{"push", "f", "f=waiting"},
	{"pop", "f", "f=running"},
	{"complete", "f", "f=completed:1"},
	{"purge", "f", "f=completed:1-"},
	{"restore", "f", "f=completed:1"}, // a copy, which has the result of its original
	{"push", "123", "1=waiting 2=waiting 3=waiting"},
	{"pop", "1", "1=running"},
	{"ack", "1", "1=completed"}, // only the cursor says so
	{"cancel", "2", "2=cancelled"},
	{"pop", "3", "3=running"},
	{op: "checkpoint"},
	{"ack", "3", "3=completed"}, // which moves the first range out of the cursor
	{op: "checkpoint"},
	{"parallel", "", ""},
	{"push", "ABCD", "A=waiting B=waiting C=waiting D=waiting"},
	{"pop", "ABC", "A=running B=running C=running"},
	{"progress", "A", "A=running~40"},
	{"log", "A", "A=running~40+running"},
	{"transaction", "A", "A=completed~40:1+completed"},
	{"cancel", "B", "B=running!"},
	{"cancel", "D", "D=cancelled"},
	{"schedule", "E", "E=scheduled"},
	{"cancel", "E", "E=cancelled"},
	{"push", "F", "F=waiting"},
	{"pop", "F", "F=running"},
	{"replace", "F", ""}, // a timer that follows it
	{"ack", "F", "F=scheduled"},
	{"fire", "F", "F=waiting"},
	{"push", "G", "G=waiting"},
	{"replace", "G", ""}, // of which a pop must get one version
	{"schedule", "H", "H=scheduled"},
	{"replace", "H", "H=waiting"},
	{"follow", "E", "E=scheduled"},
	{"fire", "E", "E=waiting"}, // although its id is held
	{op: "checkpoint"},
	{"limit", "", ""},
	{"time-out", "", "B=cancelled C=failed"},
	{op: "checkpoint"},
}

func TestPowerCutWhileJobsAreFollowed(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), followJobs) })
	}
}

func followJobs(s *session) {
	s.do(call{Op: "drain"})
	for i, step := range followScript {
		if step.op == "checkpoint" {
			s.checkpoint()
		} else {
			s.do(call{Op: "follow", N: int64(i)})
		}
	}
	s.do(call{Op: "close"})
}

func followedRef(id string) job.Ref {
	if strings.ContainsAny(id, "123") {
		return job.Ref{Partition: digitsPartition, ID: []byte(id)}
	}
	if id == strings.ToUpper(id) {
		return job.Ref{Partition: state.DefaultPartition, ID: []byte(id)}
	}
	return job.Ref{Partition: id, ID: []byte(id)}
}

// followStep carries out a step of followScript.
func (r *rig) followStep(ctx context.Context, i int64) (err error) {
	step, tenant, scope := followScript[i], state.DefaultTenant, followedScope
	ref := followedRef(step.jobs)
	configure := func(settings ...state.Setting) {
		change := admin.Configure{Tenant: tenant, Queue: scope.Queue, Merge: true, Settings: settings}
		_, err = r.b.Admin.Configure(ctx, change)
	}
	switch step.op {
	case "push", "schedule", "replace":
		err = r.pushFollowed(ctx, step.jobs, step.op)
	case "follow":
		op := timer.Op{Queue: scope.Queue, Key: "k", TxnID: ref.ID, Payload: []byte("1"), Follow: true}
		op.Delay = distant * state.Second
		_, err = r.b.Timers.Apply(ctx, tenant, nil, []timer.Op{op})
	case "ack":
		_, err = r.b.Consumer.Ack(ctx, tenant, "", r.jobAcks(step.jobs, consume.Completed, -1))
	case "log":
		held := job.Report{Scope: scope, Ref: ref, Lease: r.received.LeaseID.String()}
		_, _, err = r.b.Jobs.Log(ctx, held, []string{"a line"})
	case "pop":
		r.received, err = r.b.Consumer.Pop(ctx, consume.PopRequest{
			Tenant: tenant, Queue: scope.Queue, Pinned: true, Partition: ref.Partition, Batch: len(step.jobs),
			LeaseSeconds: distant,
		})
	case "complete", "transaction":
		items := r.jobAcks(step.jobs, consume.Completed, -1)
		items[0].Result = []byte("1")
		if step.op == "complete" {
			_, err = r.b.Consumer.Ack(ctx, tenant, "", items)
		} else {
			_, err = r.b.Consumer.Transaction(ctx, tenant, nil, []consume.TxnOp{{Ack: &items[0]}}, nil,
				consume.Riders{})
		}
	case "give-up":
		_, err = r.b.Consumer.Ack(ctx, tenant, "", r.jobAcks(step.jobs, consume.DLQ, -1))
	case "progress":
		report := job.Report{Scope: scope, Ref: ref, Lease: r.received.LeaseID.String(), Progress: []byte("40")}
		_, err = r.b.Jobs.SetProgress(ctx, report)
	case "cancel":
		_, err = r.b.Jobs.Cancel(ctx, scope, ref)
	case "cancel-for-group":
		scope.Group = state.QueueMode
		_, err = r.b.Jobs.Cancel(ctx, scope, ref)
	case "retry":
		_, err = r.b.Jobs.Retry(ctx, scope, ref, nil)
	case "fire":
		err = r.fireFollowed(ctx, ref)
	case "purge":
		_, err = r.b.Admin.Purge(ctx, admin.PurgeRequest{Tenant: tenant, Queue: scope.Queue, Partition: &ref.Partition})
	case "restore":
		err = r.restoreFollowed(ctx, ref)
	case "notify":
		configure(state.Setting{Name: "onFailure", Text: noticeQueue})
	case "parallel":
		configure(state.Setting{Name: "delivery", Text: "parallel"}, state.Setting{Name: "retryLimit"})
	case "limit":
		configure(state.Setting{Name: "maxRunSeconds", Int: 1})
	case "time-out":
		err = r.b.Maintain()
		_, durable := r.b.Jobs.Get(ctx, job.Query{Scope: scope}) // which waits for the log
		err = errors.Join(err, durable)
	}
	return err
}

func (r *rig) pushFollowed(ctx context.Context, letters, op string) error {
	var items []item
	for id := range strings.SplitSeq(letters, "") {
		items = append(items, item{followedQueue, followedRef(id).Partition, id})
	}
	requests := pushItems(items)
	requests[0].Replace = op == "replace"
	if op == "schedule" {
		requests[0].Delay = &produce.Delay{Micros: distant * state.Second}
	}
	_, err := r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, requests)
	return err
}

func (r *rig) fireFollowed(ctx context.Context, ref job.Ref) error {
	jobs, err := r.b.Jobs.Get(ctx, job.Query{Scope: followedScope, Jobs: []job.Ref{ref}})
	if err == nil {
		_, err = r.b.Timers.FireNow(ctx, state.DefaultTenant, followedQueue, jobs[0].Timer)
	}
	return err
}

// restoreFollowed undoes the purge of the completed message that was popped last.
func (r *rig) restoreFollowed(ctx context.Context, ref job.Ref) error {
	purged := &r.received.Messages[0]
	m := admin.ImportMessage{
		PushItem: pushItems([]item{{followedQueue, ref.Partition, string(ref.ID)}})[0],
		Offset:   purged.Offset, Time: purged.Time, Done: []string{state.QueueMode}, Before: math.MaxInt64,
	}
	in := admin.MessageImport{Tenant: state.DefaultTenant, Messages: []admin.ImportMessage{m}, Purged: true}
	_, _, err := r.b.Admin.ImportMessages(ctx, in)
	return err
}

// followedState has the states of the known jobs, and the ids in the notices of failures.
type followedState struct{ jobs, notices string }

func followedAfter(last int64) followedState {
	states, notices := map[byte]string{}, ""
	for _, step := range followScript[:last+1] {
		for change := range strings.FieldsSeq(step.changes) {
			states[change[0]] = change
			if id, hasFailed := strings.CutSuffix(change, "=failed"); hasFailed {
				notices += id
			}
		}
	}
	var all []string
	for _, id := range []byte(followedJobs) {
		if states[id] != "" {
			all = append(all, states[id])
		}
	}
	return followedState{strings.Join(all, " "), notices}
}

func describeJob(job *job.Job) string {
	text := fmt.Sprintf("%s=%s", job.ID, job.State)
	if job.CancelRequested {
		text += "!"
	}
	if len(job.Progress) > 0 {
		text += "~" + string(job.Progress)
	}
	if len(job.Result) > 0 {
		text += ":" + string(job.Result)
		if job.Offset == queend.NoOffset {
			text += "-"
		}
	}
	for _, attempt := range job.History {
		if len(attempt.Log) > 0 {
			text += "+" + string(attempt.Outcome)
		}
	}
	return text
}

// checkFollowed checks that each step is whole or absent, and that pops get exactly the waiting jobs (J1 to J13).
func (c *checker) checkFollowed() {
	ctx, query := context.Background(), job.Query{Scope: followedScope, History: true}
	for id := range strings.SplitSeq(followedJobs, "") {
		query.Jobs = append(query.Jobs, followedRef(id))
	}
	jobs, err := c.r.b.Jobs.Get(ctx, query)
	c.must("jobs", err)
	var states, waiting []string
	for i := range jobs {
		if jobs[i].State != "" {
			states = append(states, describeJob(&jobs[i]))
		}
		isBehindALease := slices.ContainsFunc(jobs[:i], func(other job.Job) bool {
			isShared := other.Partition == digitsPartition && other.Partition == jobs[i].Partition
			return isShared && other.State == job.Running
		})
		if jobs[i].State == "waiting" && !isBehindALease {
			waiting = append(waiting, string(jobs[i].Current.ID))
		}
	}
	got := followedState{jobs: strings.Join(states, " ")}
	if got.jobs != "" {
		c.checkDeliverable(waiting)
		got.notices = c.takeNotices()
	}
	if possible := possibleStates(c.certain, "follow", followedAfter); !slices.Contains(possible, got) {
		c.fail("the followed jobs are %q, possible: %q", got, possible)
	}
}

// takeNotices fires the notices that are still timers, and returns the ids in all of them (J13).
func (c *checker) takeNotices() (ids string) {
	c.must("fire", c.r.b.Timers.Fire())
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: noticeQueue, Batch: 10, AutoAck: true}
	res, err := c.r.b.Consumer.Pop(context.Background(), req)
	if !c.must("pop", err) {
		return ""
	}
	for i := range res.Messages {
		var notice struct{ ID string }
		c.must("notice", json.Unmarshal(res.Messages[i].Payload, &notice))
		ids += notice.ID
	}
	return ids
}

func (c *checker) checkDeliverable(want []string) {
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: followedQueue, Partitions: 64, AutoAck: true}
	res, err := c.r.b.Consumer.Pop(context.Background(), req)
	if !c.must("pop", err) {
		return
	}
	var got []string
	for _, m := range res.Messages {
		got = append(got, string(m.TxnID))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		c.fail("the followed queue delivers %q, want %q", got, want)
	}
}
