package cluster

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// version5Sample is the directory of the only voter of a cluster of version 5. It never changes, and -update creates
// it only if it is missing.
const version5Sample = "testdata/formats/3/version5.tar.gz"

// The sample has the jobs of the first stage in its checkpoint, and those of the second only in the Raft log.
var version5Stages = []string{"checkpoint", "log"}

// populateVersion5 stores for each stage a completed job, and a workflow that is suspended after one step.
func populateVersion5(t *testing.T) *testMember {
	m, b := startAlone(t, func(c *engine.Config) { c.Manual, c.CheckpointSeconds = true, 3600 })
	ctx, tenant := t.Context(), state.DefaultTenant
	settings := append(engine.JobSettings("q"), state.Setting{Name: "resultRetentionSeconds", Int: 86_400})
	assert.NilError(t, errorOf(b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: "q", Settings: settings})))
	for i, stage := range version5Stages {
		assert.NilError(t, errorOf(b.Consumer.Ack(ctx, tenant, "", startJob(t, b, "done-"+stage))))
		id := "waits-" + stage
		held := job.Report{Scope: jobScope, Ref: job.Ref{ID: []byte(id)}, Lease: startJob(t, b, id)[0].Lease}
		step := job.Step{Entry: journal.Entry{Kind: journal.Step, Name: stage, Value: "7"}, Sequence: 1}
		assert.NilError(t, errorOf(b.Jobs.Record(ctx, held, &step)))
		assert.NilError(t, errorOf(b.Jobs.Suspend(ctx, held, job.Suspension{Events: new(int64(0))})))
		if i == 0 {
			assert.NilError(t, b.Backup(ctx, backupFolder(t.TempDir()))) // for its checkpoint
		}
	}
	m.stop()
	return m
}

func stateOfJob(t *testing.T, b *broker.Broker, id string) job.State {
	t.Helper()
	jobs, err := b.Jobs.Get(t.Context(), queryOf(id, 0))
	assert.NilError(t, err)
	return jobs[0].State
}

func TestTheSampleOfVersion5OpensWithAllThatIsInIt(t *testing.T) {
	keepSample(t, version5Sample, populateVersion5)
	c, b := serveSample(t, version5Sample)
	assert.Equal(t, c.status().Version, 5)
	for _, stage := range version5Stages {
		assert.Equal(t, stateOfJob(t, b, "done-"+stage), job.Completed)
		assert.Equal(t, stateOfJob(t, b, "waits-"+stage), job.Suspended)
		run := job.Report{Scope: jobScope, Ref: job.Ref{ID: []byte("waits-" + stage)}}
		page, err := b.Jobs.Journal(t.Context(), job.JournalQuery{Report: run})
		assert.NilError(t, err)
		assert.Equal(t, len(page.Entries), 1)
		assert.Equal(t, page.Entries[0].Name+"="+page.Entries[0].Value, stage+"=7")
	}
	replay := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "replay", Mode: "all"}
	got, err := b.Consumer.Pop(t.Context(), replay)
	assert.NilError(t, err)
	assert.Equal(t, len(got.Messages), len(version5Stages), "a new group gets the completed jobs alone")
}
