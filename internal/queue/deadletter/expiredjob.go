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
	_, end := svc.File(rec, g.Name, p, &Entry{Message: *m, Failure: FailureOf(m.Offset, Expired, job)})
	return end
}
