package cli

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
	"queend/test/harness"
)

func TestExportsReportProgressAndEndWithAResultOrACancel(t *testing.T) {
	ln, now, log := listen(t), &clock{began: time.Now()}, slog.New(slog.DiscardHandler)
	_, stop, err := startDemoBroker(ln, t.TempDir(), now, log, func(err error) { t.Error(err) })
	assert.NilError(t, err)
	defer func() { must(0, stop()) }()
	c := must(client.New("http://"+ln.Addr().String(), ""))
	s := newShop(c, now.time())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	f := func(id string, state client.JobState, progress, result string) {
		t.Helper()
		job := must(c.WaitForJob(ctx, client.JobRef{Queue: "exports", ID: id}))
		assert.Equal(t, job.State, state)
		assert.Assert(t, cmp.Regexp(progress, string(job.Progress)))
		assert.Assert(t, cmp.Regexp(result, string(job.Result)))
	}
	for _, play := range []incident{openExports, completeExport, cancelExport} {
		assert.NilError(t, play(ctx, s))
	}
	f("export-1", client.JobCompleted, `^{"percent":100,"message":"42500 of 42500 rows written"}$`, `export-1.csv`)
	f("export-2", client.JobCancelled, `"percent":36`, `^$`)

	var working sync.WaitGroup
	defer working.Wait()
	defer cancel()
	working.Go(func() { runExporter(ctx, c, 40*time.Millisecond, log) })
	assert.NilError(t, s.requestExportIfDue(ctx))
	unwanted, _, err := s.requestExport(ctx)
	assert.NilError(t, err)
	harness.Await(t, time.Minute, time.Millisecond, "progress", func() bool {
		return must(c.Job(ctx, unwanted)).Progress != nil
	})
	must(c.CancelJob(ctx, unwanted))
	f("export-3", client.JobCompleted, `"percent":100`, `export-3.csv`)
	f("export-4", client.JobCancelled, `"percent":\d\d?,`, `^$`)
}
