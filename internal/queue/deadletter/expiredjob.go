package deadletter

import (
	"queend/internal/state"
	"queend/segment"
)

// FileExpiredJob is File for a job that has expired while it waited for a retry.
func (svc *Service) FileExpiredJob(
	rec *state.Record, g *state.Group, p *state.Partition, m *segment.Message, job *state.JobState,
) {
	failure := Failure{At: m.Offset, Text: Expired, LastError: job.Error.String()}
	failure.Retries, failure.Attempts = int64(job.Failures), int64(job.Deliveries)
	svc.File(rec, g.Name, p, &Entry{Message: *m, Failure: failure})
}
