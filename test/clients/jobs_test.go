package clients

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
)

func (d *driver) pushNamed(name string, payload int) (id string) {
	d.Helper()
	return d.do(command{Do: "push", Jobs: true, Name: name, Payloads: []int{payload}}).IDs[0]
}

// pushMany pushes the payloads from 0 to n-1 without a driver, and returns their ids in sorted order.
func (r *rig) pushMany(n int) (ids []string) {
	r.Helper()
	var items []client.Item
	for i := range n {
		ids = append(ids, fmt.Sprintf("job-%03d", i))
		items = append(items, client.Item{Queue: queue, TransactionID: ids[i], Payload: fmt.Append(nil, i)})
	}
	_, err := r.direct.Push(r.Context(), items)
	assert.NilError(r, err)
	return ids
}

// ackAll ends all waiting jobs as another worker, and returns their number.
func (r *rig) ackAll(status client.AckStatus) (n int) {
	r.Helper()
	for {
		messages, err := r.direct.Pop(r.Context(), client.Pop{Queue: queue, Group: group, Mode: "all", Batch: 999})
		assert.NilError(r, err)
		if len(messages) == 0 {
			return n
		}
		var acks []client.Ack
		for _, m := range messages {
			acks = append(acks, m.Ack(group, status))
		}
		_, err = r.direct.AckBatch(r.Context(), acks)
		assert.NilError(r, err)
		n += len(acks)
	}
}

func TestAJobQueueNeedsNoDeclaration(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		push, work := command{Do: "push", Jobs: true, Payloads: []int{1, 2}}, command{Do: "work", Jobs: true}
		work.Concurrency, work.LeaseSeconds = 2, 30
		for _, order := range [][]command{{push, work}, {work, push}} {
			d.do(order[0])
			r.await("the queue", func() bool {
				_, err := r.direct.Queue(r.Context(), queue)
				return err == nil
			})
			d.do(order[1])
			for _, j := range r.running(1, 2) {
				j.finish(nil)
			}
			d.do(command{Do: "stop"})
			_, err := r.direct.Call(r.Context(), "DELETE", "/api/v1/resources/queues"+client.Path(queue), nil, nil)
			assert.NilError(r, err)
		}
	})
}

func TestAWorkerSaysWhenItsConcurrencyHasNoEffect(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.push("", 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
		d.work(4, 30)
		d.reported("concurrency")
	})
}

func TestNamedJobsHaveTheirOwnHandlersRetriesAndTimeouts(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(1, 0)
		names := []named{{Name: "twice", Retries: new(2)}, {Name: "never", Retries: new(0), TimeoutMS: 300}}
		d.do(command{Do: "work", Jobs: true, Concurrency: 2, LeaseSeconds: 30, Names: names})

		id := d.pushNamed("twice", 1)
		for range 3 {
			j := r.next(1)
			assert.Equal(r, j.Name, "twice")
			j.action <- action{Do: "fail"}
		}
		d.ends(id, "failed", nil)

		id = d.pushNamed("never", 2)
		told := r.then(r.next(2), action{Do: "await"})
		assert.Equal(r, told.Name+" "+told.Note, "never timeout")
		told.action <- action{Do: "fail"}
		d.ends(id, "failed", nil)

		copied := command{Do: "push", Jobs: true, Payloads: []int{4}, Headers: map[string]string{"queen:job": "twice"}}
		for _, id := range []string{d.pushNamed("unknown", 3), d.do(copied).IDs[0]} {
			d.ends(id, "failed", nil)
			assert.Assert(r, cmp.Contains(r.status(id, "").Error, "UnknownJob"))
			assert.Equal(r, r.status(id, "").Attempts, int64(2))
		}
	})
}

func TestAPlainHandlerOfAJobQueueCompletesNoNamedJob(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.do(command{Do: "work", Jobs: true, Concurrency: 1, LeaseSeconds: 30})
		d.ends(d.pushNamed("other", 1), "failed", nil)
	})
}

func TestAFailureKeepsItsCause(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		id := d.push("", 1)[0]
		d.work(1, 30)
		r.next(1).action <- action{Do: "failWithCause"}
		d.ends(id, "failed", nil)
		text := r.status(id, "").Error
		assert.Assert(r, cmp.Contains(strings.Split(text, "\n")[0], "declined"))
		assert.Assert(r, cmp.Contains(text, "no funds"))
	})
}

func TestNeitherALargeNumberNorALongDelayIsAltered(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.do(command{Do: "work", Jobs: true, Concurrency: 1, LeaseSeconds: 30})
		id := d.push("", 1)[0]
		const delay = 72 * time.Hour
		r.next(1).action <- action{Do: "later", MS: int(delay.Milliseconds())}
		r.await("the ack", func() bool { return r.status(id, "").State == client.JobRetrying })
		next, err := time.Parse(time.RFC3339Nano, r.status(id, "").NextAttemptAt)
		assert.NilError(r, err)
		assert.Equal(r, time.Until(next).Round(time.Hour), delay)

		const account = "1234567890123456789"
		large, err := r.direct.Enqueue(r.Context(), client.Item{Queue: queue, Payload: []byte(account)})
		assert.NilError(r, err)
		r.await("the job", func() bool {
			return len(r.questions) > 0 || r.status(large.ID, "").State == client.JobFailed
		})
		if len(r.questions) > 0 {
			assert.Equal(r, (<-r.questions).Text, account)
		}
	})
}

func TestADuplicateFollowUpFailsNoJob(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		d.work(1, 30)
		for i, step := range []string{"follow", "follow", "step"} {
			id := d.push("", i)[0]
			j := r.then(r.next(i), action{Do: step, To: "out", ID: "index"})
			assert.Equal(r, j.Note == "ok", step == "follow", j.Note) // one with keys and timers is refused
			j.finish(nil)
			d.ends(id, "completed", nil)
		}
		assert.DeepEqual(r, r.steal("out", "", 0), []string{"0"})
		count, err := r.direct.KVGet(r.Context(), "steps", "count")
		assert.NilError(r, err)
		assert.Assert(r, !count.Found)
	})
}

func TestATimerTakesTheOptionsOfAPushAndAStepCancelsIt(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.do(command{Do: "declare", Jobs: true, Options: map[string]any{"priorities": true}})
		d.do(command{
			Do: "timer", Jobs: true, ID: "reminder", Payloads: []int{1}, MS: 3_600_000,
			Name: "remind", Headers: map[string]string{"shop": "north"}, Priority: 7, TTLSeconds: 60,
		})
		timer, err := r.direct.Timer(r.Context(), queue, "reminder")
		assert.NilError(r, err)
		assert.DeepEqual(r, timer.Headers, map[string]string{"shop": "north", "queen:job": "remind"})
		assert.DeepEqual(r, []int{timer.Priority, timer.TTLSeconds}, []int{7, 60})

		d.push("", 2)
		d.work(1, 30)
		assert.Equal(r, r.then(r.next(2), action{Do: "cancelTimer", To: queue, ID: "reminder"}).Note, "ok")
		_, err = r.direct.Timer(r.Context(), queue, "reminder")
		assert.ErrorIs(r, err, client.ErrNotFound)
	})
}

func TestATransactionNeedsNoHandler(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		r.startDriver().do(command{Do: "transaction", Payloads: []int{1, 2}, ID: "later", MS: 3_600_000})
		assert.DeepEqual(r, r.steal(queue, group, 0), []string{"1", "2"})
		count, err := r.direct.KVGet(r.Context(), "steps", "count")
		assert.NilError(r, err)
		assert.DeepEqual(r, count.Value, json.RawMessage("1"))
		_, err = r.direct.Timer(r.Context(), queue, "later")
		assert.NilError(r, err)
	})
}

func TestJobsAndDeadLettersAreListedRetriedAndDeleted(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		ids := r.pushMany(250)
		r.ackAll(client.AckDeadLetter)
		listed := func(c command) []string { return slices.Sorted(slices.Values(d.do(c).IDs)) }
		assert.DeepEqual(r, listed(command{Do: "list", State: "failed"}), ids)

		d.do(command{Do: "retry", ID: ids[0]})
		d.do(command{Do: "cancel", ID: ids[0]})
		d.ends(ids[0], "cancelled", nil)
		audit, err := r.direct.Audit(r.Context(), client.AuditQuery{Action: "job.cancel"})
		assert.NilError(r, err)
		assert.Equal(r, len(audit.Entries), 0)

		d.do(command{Do: "delete", ID: ids[1]})
		assert.DeepEqual(r, listed(command{Do: "deadLetters"}), ids[2:])
		d.do(command{Do: "retryDeadLetters"})
		assert.Equal(r, r.ackAll(client.AckDeadLetter), len(ids[2:]))
		d.do(command{Do: "deleteDeadLetters"})
		assert.Equal(r, len(listed(command{Do: "deadLetters"})), 0)
	})
}

func TestAJobKeepsItsIDWhenItIsRetried(t *testing.T) {
	inEveryClient(t, func(r *rig) {
		r.startBroker()
		d := r.startDriver()
		d.declareJobs(0, 0)
		id := d.push("", 1)[0]
		d.work(1, 30)
		for range 2 {
			j := r.next(1)
			assert.Equal(r, j.ID, id)
			j.action <- action{Do: "fail"}
			d.ends(id, "failed", nil)
			assert.DeepEqual(r, d.do(command{Do: "deadLetters"}).IDs, []string{id})
			d.do(command{Do: "retry", ID: id})
		}
		j := r.then(r.next(1), action{Do: "progress", Value: 50})
		assert.DeepEqual(r, []string{j.ID, j.Note}, []string{id, "ok"})
		j.finish("fine")
		d.ends(id, "completed", "fine")
	})
}
