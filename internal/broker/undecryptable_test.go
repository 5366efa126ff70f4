package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/job"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

func (r *rig) restartWithKeys(keys ...byte) {
	r.Helper()
	r.close()
	r.useKeys(keys...)
	r.open()
}

func (r *rig) wantHeldBack(req consume.PopRequest) {
	r.Helper()
	req.Tenant, req.Queue, req.Mode = state.DefaultTenant, "q", "all"
	r.wantCode(errorOnly(r.popEitherWay(req)), engine.CodeUndecryptable)
}

func TestR101_PopsHoldBackWhatNoKeyDecrypts(t *testing.T) {
	requests := map[string]consume.PopRequest{
		"leased":   {},
		"autoAck":  {AutoAck: true},
		"pinned":   {Pinned: true, Partition: "p"},
		"filtered": {Group: "g", Where: `transactionId exists`},
	}
	for name, req := range requests {
		for _, keys := range [][]byte{nil, {2}} {
			t.Run(fmt.Sprint(name, keys), func(t *testing.T) {
				r := encryptedRig(t)
				r.setEncryption(false)
				r.push("plain")
				r.setEncryption(true)
				r.push("a", "b")
				pop := func() *popped {
					return &popped{r, r.popReq(func(q *consume.PopRequest) {
						q.Pinned, q.Partition, q.Group, q.Where = req.Pinned, req.Partition, req.Group, req.Where
						q.AutoAck = true
					})}
				}
				r.restartWithKeys(keys...)
				pop().want("plain")
				r.wantHeldBack(req)
				r.wantHeldBack(req)
				r.pass(state.Hour)
				r.wantHeldBack(req)

				r.restartWithKeys(1)
				assert.Equal(t, string(pop().want("a b").attempt(1).Messages[0].Payload), `"a"`)
			})
		}
	}
}

func TestR101_OtherPartitionsPassAHeldOneAndTheDiagnosisNamesIt(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.restartWithKeys(2)
	r.pushTo("q", "other", "b")
	r.popAs("g", 10).want("b").ack("b=completed")
	r.wantHeldBack(consume.PopRequest{Group: "g"})
	r.wantFindings("g", "undecryptable:problem", `Partition "p" cannot be read from offset 0 on, because no key`)
}

func TestR101_AWaitingPopEndsWithTheReason(t *testing.T) {
	for _, parallel := range []bool{false, true} {
		for _, pinned := range []bool{false, true} {
			r := encryptedRig(t)
			r.options(func(o *state.Options) { o.Parallel = parallel })
			r.pushTo("q", "", "a")
			r.restartWithKeys()
			poll := r.newPoll(consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: "q", Pinned: pinned, Wait: true, TimeoutMS: 1000,
			})
			_, done, err := poll.next()
			assert.Assert(t, !done, err)
			r.pass(2 * state.Second)
			r.wantCode(errorOnly(poll.wait()), engine.CodeUndecryptable)
		}
	}
}

func TestR101_JobsWaitForTheirKey(t *testing.T) {
	r := encryptedRig(t)
	r.options(func(o *state.Options) { o.Parallel = true })
	r.pushTo("q", "", "retried")
	r.popAs("g", 1).settleJobs("retry")
	r.pushTo("q", "", "a", "b")
	r.restartWithKeys()
	r.wantHeldBack(consume.PopRequest{Group: "g", AutoAck: true})
	r.wantHeldBack(consume.PopRequest{Group: "g"})
	assert.Equal(t, string(r.diagnose("g").Findings[0].Cause), "undecryptable")
	r.restartWithKeys(1)
	r.popAs("g", 10).want("retried a b")
}

func TestR101_AFetchEndsBeforeWhatNoKeyDecrypts(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.restartWithKeys(2, 1)
	r.push("b")
	r.restartWithKeys(1)
	assert.Equal(t, len(r.fetch(0, inspect.FetchEntry{Queue: "q", Partition: "p"})[0].Records), 1)
	second := inspect.FetchRequest{
		Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: "q", Partition: "p", Offset: 1}},
	}
	r.wantCode(errorOnly(r.b.Query.Fetch(r.Context(), second)), engine.CodeUndecryptable)
}

func TestR101_ASpooledPushWaitsForItsKey(t *testing.T) {
	r := encryptedRig(t)
	r.maintenance(true)
	r.spoolTo("q", "p", "a")
	r.restartWithKeys(2)
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.wantHeldBack(consume.PopRequest{})
	r.restartWithKeys(1)
	assert.Equal(t, string(r.pop(1).want("a").Messages[0].Payload), `"a"`)
}

func TestR101_ASearchDoesNotGuessAtWhatNoKeyDecrypts(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.restartWithKeys(2)
	query := inspect.SearchQuery{Contains: "a"}
	query.Tenant, query.Limit = state.DefaultTenant, 10
	r.wantCode(errorOnly(r.b.Query.SearchMessages(r.Context(), query)), engine.CodeUndecryptable)
}

func TestR102_AStartWarnsOfQueuesThatLackTheirKey(t *testing.T) {
	r := encryptedRig(t)
	assert.Assert(t, !strings.Contains(r.logOfStart(1), "plaintext"))
	assert.Assert(t, strings.Contains(r.logOfStart(), "stored as plaintext"))
}

func TestR103_ADeadLetterAndItsReplayWaitForTheirKey(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.pop(1).ack("a=dlq:why")
	replay := func() error {
		return errorOnly(r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, r.page().Letters[0].ID,
			deadletter.ReplayTarget{}, nil))
	}
	for _, keys := range [][]byte{nil, {2}} {
		r.restartWithKeys(keys...)
		if l := r.page().Letters[0]; !encryption.IsEnvelope(l.Payload) || l.Encrypted {
			t.Errorf("it is not shown as stored: %+v", l)
		}
		r.wantCode(replay(), engine.CodeUndecryptable)
	}
	r.restartWithKeys(1)
	r.must(replay())
	r.restartWithKeys()
	r.wantHeldBack(consume.PopRequest{})
	r.options(func(o *state.Options) { o.EncryptionEnabled = false })
	r.wantHeldBack(consume.PopRequest{})
}

func TestR101_AnIdThatLooksLikeAReplayIsHeldBackToo(t *testing.T) {
	r := encryptedRig(t)
	r.push("dlq:mine")
	r.options(func(o *state.Options) { o.EncryptionEnabled = false })
	r.restartWithKeys()
	r.wantHeldBack(consume.PopRequest{})
}

func TestR101_ACallThatHasWrittenEndsItsPageBeforeWhatNoKeyDecrypts(t *testing.T) {
	r := encryptedRig(t)
	r.kv(putKey("k2", "2", 0))
	r.restartWithKeys(2)
	r.kv(putKey("k1", "1", 0))
	page := r.kv(kv.Op{Kind: kv.Delete, Namespace: "n", Key: "k1"},
		kv.Op{Kind: kv.GetPrefix, Namespace: "n", Key: "k", Limit: 1})[1].Page
	assert.Assert(t, page.Truncated && len(page.Rows) == 0 && page.NextAfter() == "")
}

func TestR101_TheMetadataOfAPositionIsEncrypted(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	riders := Riders{Positions: []consume.Position{{Queue: "q", Partition: "p", Group: "g", Metadata: "Lovelace"}}}
	_, _, err := r.b.TransactionWith(r.Context(), state.DefaultTenant, nil, nil, nil, riders)
	r.must(err)
	p := r.part("p")
	assert.Assert(t, !strings.Contains(p.Metadata(p.Queue.Groups["g"].ID), "Lovelace"))
	r.must(r.b.Query.EachPosition(r.Context(), state.DefaultTenant, "g", func(all []inspect.StoredPosition) error {
		assert.Equal(t, all[0].Metadata, "Lovelace")
		return nil
	}))
	read := []inspect.StoredPosition{{Queue: "q", Partition: "p"}}
	r.must(r.b.Query.ReadPositions(r.Context(), state.DefaultTenant, "g", read))
	assert.Equal(t, read[0].Metadata, "Lovelace")
	r.restartWithKeys(2)
	r.wantCode(r.b.Query.ReadPositions(r.Context(), state.DefaultTenant, "g", read), engine.CodeUndecryptable)
}

func TestR101_ValuesThatNoKeyDecryptsAreNotShown(t *testing.T) {
	r := encryptedRig(t)
	r.kv(putKey("k", "1", 0))
	r.restartWithKeys(2)
	for _, op := range []kv.Op{
		{Kind: kv.Get, Key: "k"},
		{Kind: kv.GetMany, Keys: []string{"k"}},
		{Kind: kv.GetPrefix, Key: "k", Limit: 10},
		{Kind: kv.PutIfAbsent, Key: "k", Value: "2"},
	} {
		op.Namespace = "n"
		_, err := r.b.KV.Run(r.Context(), state.DefaultTenant, []kv.Op{putKey("other", "1", 0), op})
		r.wantCode(err, engine.CodeUndecryptable)
		assert.Assert(t, !r.getKey("other").OK)
	}
	r.kv(putKey("k", "3", 0))
	assert.Equal(t, r.getKey("k").Row.Value, "3")
}

func TestR101_AResultThatNoKeyDecryptsIsNotShown(t *testing.T) {
	r := encryptedRig(t)
	r.push("a")
	r.pop(1).completeWith("a", "1")
	r.restartWithKeys()
	query := job.Query{Scope: scopeOfQ(""), Jobs: []job.Ref{refOf("p/a")}}
	r.wantCode(errorOnly(r.b.Jobs.Get(r.Context(), query)), engine.CodeUndecryptable)
	r.options(func(o *state.Options) { o.EncryptionEnabled = false })
	r.wantCode(errorOnly(r.b.Jobs.Get(r.Context(), query)), engine.CodeUndecryptable)
}

func TestR102_ARequestCanRequireTheKey(t *testing.T) {
	r := newRig(t)
	c := admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Merge: true, RequireKey: true}
	c.Settings = []state.Setting{{Name: "encryptionEnabled", Bool: true}}
	r.wantCode(errorOnly(r.b.Admin.Configure(r.Context(), c)), engine.CodeBadRequest)
	assert.Assert(t, r.b.Engine.State.Queue(state.DefaultTenant, "q") == nil)

	r.setEncryption(true) // as Queen's SDKs can
	r.wantCode(errorOnly(r.b.Admin.Configure(r.Context(), c)), engine.CodeBadRequest)
	c.Settings = []state.Setting{{Name: "leaseTime", Int: 5}}
	r.must(errorOnly(r.b.Admin.Configure(r.Context(), c)))
}
