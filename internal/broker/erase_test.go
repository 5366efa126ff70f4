package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/backup/fsck"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/test/faultystore"
	"queend/test/residue"
	"queend/test/shortcut"
)

// secretKinds are the places in which populateCustomer leaves a secret.
var secretKinds = []string{
	"pending", "header", "consumed", "dead", "deadError", "deletedLetter", "result", "progress", "retryError", "timer",
	"cancelledTimer", "delayed", "trace", "purged", "spooled",
}

// secretOf is long enough to be compressed.
func secretOf(customer, kind string) string {
	return strings.Repeat("secret-of-"+customer+"-"+kind+".", 12)
}

func secretJSON(customer, kind string) []byte { return []byte(`"` + secretOf(customer, kind) + `"`) }

// populateCustomer leaves each kind of data in partitions of q that begin with "<customer>/".
func (r *rig) populateCustomer(customer string) {
	r.Helper()
	ctx := r.Context()
	push := func(kind string, change ...func(*produce.PushItem)) {
		item := produce.PushItem{Queue: "q", Partition: customer + "/" + kind, TxnID: []byte("j")}
		item.Payload = secretJSON(customer, kind)
		for _, f := range change {
			f(&item)
		}
		r.pushItems([]produce.PushItem{item})
	}
	claim := func(kind string) *popped {
		push(kind)
		return r.popFrom("", customer+"/"+kind).want("j")
	}
	settle := func(p *popped, call string, result []byte) {
		items := ackCallOf(r.T, p.Messages[0].PartitionUUID, p.LeaseID.String(), call)
		items[0].Result = result
		assert.Assert(r, r.ackItems("", items)[0].Success)
	}
	push("pending", func(it *produce.PushItem) { it.Headers = []byte(`{"h":"` + secretOf(customer, "header") + `"}`) })
	push("delayed", inAnHour)
	done := claim("consumed")
	settle(done, "j=completed", secretJSON(customer, "result"))
	r.trace(done.Messages[0].PartitionUUID.String(), "j", string(secretJSON(customer, "trace")), "name-"+customer)
	settle(claim("dead"), "j=dlq:"+secretOf(customer, "deadError"), nil)
	deleted := claim("deletedLetter")
	settle(deleted, "j=dlq", nil)
	_, err := r.b.DeadLetters.DeleteAddress(ctx, state.DefaultTenant, deleted.Messages[0].PartitionUUID, []byte("j"))
	r.must(err)
	settle(claim("retried"), "j=failed:"+secretOf(customer, "retryError"), nil)
	running := claim("running")
	_, err = r.b.Jobs.SetProgress(ctx, job.Report{
		Scope: scopeOfQ(""), Ref: job.Ref{Partition: customer + "/running", ID: []byte("j")},
		Lease: running.LeaseID.String(), Progress: secretJSON(customer, "progress"),
	})
	r.must(err)
	for _, kind := range []string{"timer", "cancelledTimer"} {
		r.applyTimers(timer.Op{
			Queue: "q", Key: customer + kind, TxnID: []byte(kind), Delay: 3600 * state.Second, Partition: customer +
				"/t",
			Payload: secretJSON(customer, kind),
		})
	}
	r.applyTimers(timer.Op{Queue: "q", Key: customer + "cancelledTimer", Cancel: true})
	push("purged")
	_, err = r.b.Admin.Purge(ctx,
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Prefix: customer + "/purged"})
	r.must(err)
	_, err = r.b.Admin.SetMaintenance(ctx, true)
	r.must(err)
	push("spooled")
	_, err = r.b.Admin.SetMaintenance(ctx, false)
	r.must(err)
	r.must(r.b.Producer.DrainSpool())
}

func (r *rig) filesWith(text string) []string {
	r.Helper()
	files, err := residue.Find(r.cfg.Dir, text)
	r.must(err)
	return files
}

func (r *rig) beginErasure(req erase.Request) erase.Result {
	r.Helper()
	req.Tenant, req.Queue = state.DefaultTenant, "q"
	res, err := r.b.Eraser.Erase(r.Context(), req)
	r.must(err)
	return res
}

func (r *rig) erasureStatus(id int64) erase.Status {
	r.Helper()
	status, err := r.b.Eraser.Status(r.Context(), state.DefaultTenant, "q", id)
	r.must(err)
	return status
}

// tryErasure does rounds of background work, with traffic in between, until an erasure is done or has long been stuck.
func (r *rig) tryErasure(id int64) erase.Status {
	r.Helper()
	for round := 0; round < 12 && !r.erasureStatus(id).Done; round++ {
		r.pushTo("traffic", "p", fmt.Sprint(r.b.NewID()))
		r.later(state.Second)
		_ = r.b.Maintain() //nolint:errcheck // some tests make the bucket fail, and the status has the cause
	}
	return r.erasureStatus(id)
}

func (r *rig) finishErasure(id int64) {
	r.Helper()
	status := r.tryErasure(id)
	assert.Assert(r, status.Done, "%+v", status)
}

func (r *rig) wantNoFileWith(text string) {
	r.Helper()
	assert.DeepEqual(r, r.filesWith(text), []string(nil))
}

func (r *rig) jobOf(partition string) job.Job {
	r.Helper()
	query := job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{{Partition: partition, ID: []byte("j")}}, Payloads: true}
	jobs, err := r.b.Jobs.Get(r.Context(), query)
	r.must(err)
	return jobs[0]
}

// customerData describes all that can be read of a customer.
func (r *rig) customerData(customer string) string {
	r.Helper()
	var text strings.Builder
	for _, kind := range []string{"pending", "delayed", "consumed", "dead", "retried", "running", "spooled"} {
		j := r.jobOf(customer + "/" + kind)
		fmt.Fprintf(&text, "%s: %s %d %s %s %s %s\n",
			kind, j.State, j.EndedAt, j.Error, j.Result, j.Progress, j.Payload)
	}
	for _, l := range r.page(func(q *deadletter.DeadLetterQuery) { q.Partition = customer + "/dead" }).Letters {
		fmt.Fprintf(&text, "letter: %v %d %s %s\n", l.ID, l.FailedAt, l.Error, l.Payload)
	}
	traces, err := shortcut.TracesByName(r.Context(), r.b.Telemetry, state.DefaultTenant, "name-"+customer, 10, 0)
	r.must(err)
	fmt.Fprintf(&text, "%d traces\n", traces.Total)
	for _, t := range traces.Traces {
		fmt.Fprintf(&text, "trace: %d %s, %d by address\n", t.At, t.Data, len(r.tracesOf(t.PartitionID, t.TxnID)))
	}
	if t := r.peekTimer(customer + "timer"); t != nil {
		fmt.Fprintf(&text, "timer: %s\n", t.Payload)
	}
	return text.String()
}

func longLeases(r *rig) {
	r.options(func(o *state.Options) { o.LeaseTime, o.DeadLetterQueue = 3600, true })
}

func TestOS42_AnErasureTakesEachKindOfDataOutOfTheFilesAndSparesTheNeighbours(t *testing.T) {
	for name, settle := range map[string]func(*rig){
		"in the log":  func(*rig) {},
		"in segments": func(r *rig) { r.reopen() },
		"after merges": func(r *rig) {
			r.flushed()
			r.populateCustomer("other")
			r.reopen()
			r.later(2 * state.Second)
			r.must(r.b.Maintain())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.SealAgeSeconds = 1 })
			longLeases(r)
			r.populateCustomer("acme")
			r.populateCustomer("acme2")
			for _, kind := range secretKinds {
				assert.Assert(t, len(r.filesWith(secretOf("acme", kind))) > 0, "the search does not find %s", kind)
			}
			settle(r)
			r.must(os.WriteFile(filepath.Join(r.cfg.Dir, "quarantine", "torn"), secretJSON("acme", "torn"), 0o600))
			erased, neighbour := r.customerData("acme"), r.customerData("acme2")
			for kind := range strings.FieldsSeq("pending dead deadError result progress retryError timer trace") {
				assert.Assert(t, strings.Contains(neighbour, secretOf("acme2", kind)), "no %s in\n%s", kind, neighbour)
			}

			want := erase.Result{Partitions: 8, Messages: 7, DeadLetters: 1, Timers: 2, Results: 2, Traces: 1}
			assert.Equal(t, r.beginErasure(erase.Request{Prefix: "acme/", DryRun: true}), want)
			assert.Equal(t, r.customerData("acme"), erased)
			res := r.beginErasure(erase.Request{Prefix: "acme/"})
			want.ID = res.ID
			assert.Equal(t, res, want)
			r.finishErasure(res.ID)

			for range 2 {
				r.wantNoFileWith("secret-of-acme-")
				assert.Equal(t, r.customerData("acme2"), neighbour)
				left := r.customerData("acme")
				assert.Assert(t, !strings.Contains(left, "secret") && strings.Contains(left, "0 traces"), left)
				assert.Assert(t, r.jobOf("acme/dead").State != "completed")
				r.reopen()
			}
			r.close()
			r.must(fsck.Verify(r.cfg.Dir, func(d fsck.Damage) { t.Errorf("%+v", d) }))
		})
	}
}

func TestOS40_AnErasureOfOnePartitionOrPoolTakesNoLongerName(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.Parallel = true })
	for _, it := range []struct {
		partition, owner string
		priority         int32
	}{{"a", "one", 0}, {"ab", "longer", 0}, {"a/~", "pool", 0}, {"a/~", "pool", 3}, {"ab/~", "otherPool", 3}} {
		item := produce.PushItem{Queue: "q", Partition: it.partition, Payload: secretJSON(it.owner, "")}
		item.Options.Priority = it.priority
		r.pushItems([]produce.PushItem{item})
	}
	assert.Equal(t, r.beginErasure(erase.Request{Partition: new("a")}).Messages, int64(1))
	res := r.beginErasure(erase.Request{Partition: new("a/~")})
	assert.Equal(t, res.Messages, int64(2))
	r.finishErasure(res.ID)
	r.wantNoFileWith("secret-of-one")
	r.wantNoFileWith("secret-of-pool")
	assert.Equal(t, len(r.popReq().Messages), 2)

	r.finishErasure(r.beginErasure(erase.Request{}).ID)
	r.wantNoFileWith("secret-of-")
}

func TestOS42_ThePayloadsOfADeletedPartitionOrQueueAreErasedToo(t *testing.T) {
	r := newRig(t)
	r.populateCustomer("acme")
	r.pushTo("big", "p", series("neighbour", 5000)...) // so that no merge finds the file worthwhile
	r.flushed()
	_, err := r.b.Timers.CancelMany(r.Context(), timer.Selection{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	_, err = r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "q")
	r.must(err)
	_, err = r.b.Eraser.Erase(r.Context(), erase.Request{Tenant: state.DefaultTenant, Queue: "q"})
	r.wantCode(err, engine.CodeNotFound)
	longLeases(r)
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "acme/"}).ID)
	r.wantNoFileWith("secret-of-acme-")
}

func TestOS40_WhatIsStoredAfterAnErasureStays(t *testing.T) {
	r := newRig(t)
	longLeases(r)
	r.push("a")
	res := r.beginErasure(erase.Request{})
	r.populateCustomer("acme")
	before := r.customerData("acme")
	r.finishErasure(res.ID)
	assert.Equal(t, r.customerData("acme"), before)
}

func TestOS40_AnErasureIsRefusedWhileTheSpoolHasPushes(t *testing.T) {
	r := newRig(t)
	r.push("a")
	_, err := r.b.Admin.SetMaintenance(r.Context(), true)
	r.must(err)
	r.spoolTo("q", "p", "b")
	_, err = r.b.Eraser.Erase(r.Context(), erase.Request{Tenant: state.DefaultTenant, Queue: "q"})
	r.wantCode(err, engine.CodeConflict)
	r.pop(1).want("a")
}

func TestOS40_ARemovalThatItsRequestHasNotFinishedGoesOnAfterARestart(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.applyTimers(timer.Op{
		Queue: "q", Key: "k", TxnID: []byte("k"), Delay: 3600 * state.Second, Payload: secretJSON("acme", ""),
		Partition: "p",
	})
	res, err := r.b.Eraser.Erase(hurried{r.Context()},
		erase.Request{Tenant: state.DefaultTenant, Queue: "q", Prefix: "p"})
	r.must(err)
	r.reopen()
	assert.Assert(t, r.peekTimer("k") != nil)
	r.finishErasure(res.ID)
	r.wantNoFileWith("secret-of-")
	r.pop(1).want("")
}

func TestOS42_AnErasureWaitsForAReaderOfAnOldFile(t *testing.T) {
	r := newRig(t)
	r.populateCustomer("acme")
	r.flushed()
	pinned := r.b.Engine.State.Catalog.IDs()[0]
	r.b.Store.Files.Pin(pinned)
	id := r.beginErasure(erase.Request{}).ID
	assert.Equal(t, r.tryErasure(id).Pending[0].Doing, "waiting until replaced files are no longer read")
	r.b.Store.Files.Unpin(pinned)
	r.finishErasure(id)
	r.wantNoFileWith("secret-of-")
}

// offloadCustomers puts the messages of two customers into one object, and reads them into the cache.
func (r *bucketRig) offloadCustomers() {
	for _, customer := range []string{"acme", "bolt"} {
		item := produce.PushItem{
			Queue: "q", Partition: customer, TxnID: []byte(customer), Payload: secretJSON(customer, ""),
		}
		r.pushItems([]produce.PushItem{item})
	}
	r.offload()
	assert.Equal(r, len(r.popAs("reader", 10).Messages), 2)
	assert.Assert(r, r.b.Offloader.Status().Runs == 2)
}

func TestOS41_AnErasureRewritesObjectsEmptiesTheCacheAndIsFollowedByABase(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadCustomers()
	assert.Assert(t, strings.Contains(fmt.Sprint(r.filesWith("secret-of-acme")), "cache"))
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "acme"}).ID)
	r.wantNoFileWith("secret-of-acme")
	r.work(state.Second)
	assert.Equal(t, r.b.Shipper.Status().GapAt, int64(0))

	dir, _, err := r.tryRestore(t.Context(), r.moment())
	r.must(err)
	files, err := residue.Find(dir, "secret-of-acme")
	assert.Assert(t, err == nil && len(files) == 0, "%v, %v", files, err)
	backup := r.backedUp(r.b.Backup)
	files, err = residue.Find(backup.dir, "secret-of-acme")
	assert.Assert(t, err == nil && len(files) == 0, "%v, %v", files, err)
	r.popAs("late", 10).want("bolt")
}

func TestOS41_ANodeWithoutABucketRewritesTheObjectsOfABackupFile(t *testing.T) {
	source := newOffloadRig(t)
	source.offloadCustomers()
	dir := source.backedUp(source.b.Backup).dir
	r := newRig(t, func(c *engine.Config) { c.Dir = dir })
	assert.Assert(t, strings.Contains(fmt.Sprint(r.filesWith("secret-of-acme")), "cold"))
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "acme"}).ID)
	r.wantNoFileWith("secret-of-acme")
	r.reopen()
	r.popAs("late", 10).want("bolt")
}

func TestOS42_AnErasureWaitsForTheBucketAndLeavesNoGap(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("first")
	r.fail(everyCall)
	r.populateCustomer("acme")
	id := r.beginErasure(erase.Request{Prefix: "acme/"}).ID
	status := r.tryErasure(id)
	assert.Equal(t, status.Pending[0].Doing, "waiting until the continuous backup has shipped the old log")
	r.fail(func(faultystore.Call) bool { return false })
	r.later(60 * state.Second)
	r.finishErasure(id)
	r.wantNoFileWith("secret-of-acme-")
	assert.Equal(t, r.b.Shipper.Status().GapAt, int64(0))
}

func TestOS42_ARestoreFromABaseBeforeTheErasureIsScrubbedAgain(t *testing.T) {
	r := newBucketRig(t)
	r.populateCustomer("acme")
	r.shipped("first")
	r.fail(func(c faultystore.Call) bool { return strings.Contains(c.Key, "/file/") })
	id := r.beginErasure(erase.Request{Prefix: "acme/"}).ID
	r.finishErasure(id)
	r.fail(func(faultystore.Call) bool { return false })
	dir, _, err := restoreFrom(t, r.bucket, r.b.Shipper.Status().Timeline, time.Time{})
	r.must(err)
	restored := newRig(t, func(c *engine.Config) { c.Dir = dir })
	assert.Assert(t, len(restored.filesWith("secret-of-acme-")) > 0)
	restored.finishErasure(id)
	restored.wantNoFileWith("secret-of-acme-")
}
