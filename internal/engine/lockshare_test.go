package engine

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func TestAJobLeavesTheLockToRequestsForAsLongAsItHasKeptThemWaiting(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		job       TaskKind
		alone     bool
		hold, gap time.Duration
		want      []time.Duration
	}{
		"long holds":            {job: TaskTimers, hold: 3 * ms, want: []time.Duration{3 * ms, 3 * ms, 3 * ms}},
		"short holds add up":    {job: TaskSweep, hold: ms / 2, want: []time.Duration{ms}},
		"a gap counts":          {job: TaskSweep, hold: 3 * ms, gap: ms, want: []time.Duration{2 * ms, 2 * ms, 2 * ms}},
		"a suspension":          {job: TaskSweep, hold: time.Hour, want: []time.Duration{20 * ms, 20 * ms, 20 * ms}},
		"a job that rests":      {job: TaskRetention, hold: 3 * ms, gap: 3 * ms},
		"no request":            {job: TaskSweep, hold: 3 * ms, alone: true},
		"a flush":               {job: TaskFlush, hold: 3 * ms},
		"a base, which flushes": {job: TaskBackupBase, hold: 3 * ms},
		"a snapshot":            {job: TaskSnapshotSend, hold: 3 * ms},
		"the dedup index":       {job: TaskDedupIndex, hold: 3 * ms},
		"the wheel":             {job: TaskWheel, hold: 3 * ms},
		"replication":           {job: TaskReplica, hold: 3 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			e, pass := meteredEngine(t)
			var absences []time.Duration
			e.share.sleep = func(microseconds int64) {
				absence := time.Duration(microseconds) * time.Microsecond
				absences = append(absences, absence)
				pass(absence)
			}
			for range 4 {
				var request sync.WaitGroup
				e.LockedFor(c.job, func() {
					if !c.alone {
						keepARequestWaiting(e, &request)
					}
					pass(c.hold)
				})
				request.Wait()
				pass(c.gap)
			}
			e.LockedFor(TaskGauges, func() {}) // another job owes nothing
			assert.DeepEqual(t, absences, c.want)
		})
	}
}

func keepARequestWaiting(e *Engine, request *sync.WaitGroup) {
	request.Go(func() { e.Locked(func() {}) })
	for e.share.waiting.Load() == 0 {
		runtime.Gosched()
	}
}
