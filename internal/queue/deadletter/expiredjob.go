package deadletter

import (
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/segment"
)

// FileExpiredJob is File for a job that has expired while it waited for a retry.
func (svc *Service) FileExpiredJob(
	rec *state.Record, g *state.Group, p *state.Partition, m *segment.Message, job *state.JobState,
) outcome.Entry {
	failure := Failure{At: m.Offset, Text: Expired, LastError: job.Error.String()}
	failure.Retries, failure.Attempts = int64(job.Failures), int64(job.Deliveries)
	_, end := svc.File(rec, g.Name, p, &Entry{Message: *m, Failure: failure})
	return end
}
