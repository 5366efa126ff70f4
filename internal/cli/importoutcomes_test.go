package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// settleNext acks the next job of g.
func (s *testBroker) settleNext(signal consume.Signal, result string) {
	request := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Batch: 1}
	res, err := s.broker.Consumer.Pop(s.Context(), request)
	assert.NilError(s, err)
	m := res.Messages[0]
	results, err := s.broker.Consumer.Ack(s.Context(), state.DefaultTenant, "g", []consume.AckItem{{
		TxnID: m.TxnID, Partition: m.JobHandle.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1,
		Result: []byte(result),
	}})
	assert.Assert(s, err == nil && results[0].Success, "%v %v", err, results)
}

// jobsFor describes jobs as "id=state:result".
func (s *testBroker) jobsFor(group, ids string) string {
	query := job.Query{Scope: job.Scope{Tenant: state.DefaultTenant, Queue: "q", Group: group}}
	for id := range strings.FieldsSeq(ids) {
		query.Jobs = append(query.Jobs, job.Ref{ID: []byte(id)})
	}
	jobs, err := s.broker.Jobs.Get(s.Context(), query)
	assert.NilError(s, err)
	var all []string
	for _, job := range jobs {
		all = append(all, strings.TrimSuffix(fmt.Sprintf("%s=%s:%s", job.ID, job.State, job.Result), ":"))
	}
	return strings.Join(all, " ")
}

func TestAnImportKeepsResultsReplaysAndCancels(t *testing.T) {
	t.Parallel()
	from := newTestBroker(t)
	from.do("queue configure q -create -jobs")
	from.drain("g")
	push := func(more map[string]any, ids ...string) {
		for _, id := range ids {
			item := map[string]any{"queue": "q", "transactionId": id, "payload": json.RawMessage("1")}
			maps.Copy(item, more)
			from.post("/api/v1/push", map[string]any{"items": []any{item}})
		}
	}
	push(nil, "purged")
	from.settleNext(consume.Completed, `"kept"`)
	from.do("queue purge q -yes")
	push(nil, "plain", "result", "replayed")
	from.settleNext(consume.Completed, "")
	from.settleNext(consume.Completed, "12345678901234567890")
	from.settleNext(consume.DLQ, "")
	from.post("/api/v1/jobs/q/replayed/retry", map[string]any{})
	from.settleNext(consume.Completed, "2")
	push(nil, "stopped", "open")
	push(map[string]any{"delayMs": 600_000}, "never", "notForG")
	from.post("/api/v1/jobs/q/stopped/cancel", map[string]any{})
	from.post("/api/v1/jobs/q/never/cancel", map[string]any{})
	from.post("/api/v1/jobs/q/notForG/cancel", map[string]any{"group": "g"})

	to, lines := newTestBroker(t), from.do("export")
	for range 2 {
		to.importLines(lines)
		assert.Equal(t, to.jobsFor("g", "purged plain result replayed"),
			`purged=completed:"kept" plain=completed result=completed:12345678901234567890 replayed=completed:2`)
		assert.Equal(t, to.jobsFor("g", "stopped open never notForG"),
			"stopped=cancelled open=waiting never=cancelled notForG=cancelled")
		assert.Equal(t, to.jobsFor("later", "stopped never notForG"),
			"stopped=cancelled never=cancelled notForG=scheduled")
	}
	counts, err := to.broker.Jobs.Count(t.Context(), job.Scope{Tenant: state.DefaultTenant, Queue: "q"})
	assert.NilError(t, err)
	assert.Equal(t, counts.Jobs["completed"], int64(4))
}
