package inspect

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/job"
	"queend/internal/state"
)

// A cursor cannot tell a message that has completed from one that was given up. The routes for messages therefore ask
// package job, once the rest of their result is known (J2).

// mayBeUnusual reports whether the job of a message may be in another state than the cursors suggest.
func (svc *Queries) mayBeUnusual(p *state.Partition, off queend.Offset) bool {
	s := svc.state
	return s.OutcomeQueueOf(p.Queue) != nil || p.ExpiresFrom(off) || s.HasCancels(p)
}

// statusOfJob returns the status of a message for the group of a job.
func statusOfJob(j *job.Job) MessageStatus {
	switch {
	case !j.DeadLetter.IsZero():
		return StatusDeadLetter
	case j.State == job.Failed, j.State == job.Expired, j.State == job.Cancelled:
		return MessageStatus(j.State)
	case j.State == job.Running:
		return StatusProcessing
	case j.State.Final(), j.State == "": // the record of its end has expired
		return StatusCompleted
	}
	return StatusPending
}

// statusOrder ranks the statuses for several groups. The message has the first that one of them has.
var statusOrder = []MessageStatus{
	StatusDeadLetter, StatusProcessing, StatusPending,
	MessageStatus(job.Failed), MessageStatus(job.Expired), MessageStatus(job.Cancelled), StatusCompleted,
}

// isFromCursors reports whether the status of a message is one that its jobs may correct.
func (m *Message) isFromCursors() bool {
	return m.Status == StatusCompleted || m.Status == StatusPending
}

// ReplayIn returns the transaction id under which the job of a message has gone on after a replay, or "".
func (m *Message) ReplayIn(j *job.Job) string {
	if j == nil || bytes.Equal(j.Current.ID, m.TxnID) {
		return ""
	}
	return string(j.Current.ID)
}

// correct gives a message the status of its jobs. As in statusOf, queue mode decides if it reads the queue.
func (m *Message) correct(jobs []job.Job) {
	for i := range jobs {
		m.ReplayedAs = cmp.Or(m.ReplayedAs, m.ReplayIn(&jobs[i]))
	}
	rank := len(statusOrder)
	for i := range jobs {
		status, isQueueMode := statusOfJob(&jobs[i]), jobs[i].Group == state.QueueMode
		if isQueueMode && m.QueueStatus != "" {
			rank = slices.Index(statusOrder, status)
			break
		}
		rank = min(rank, slices.Index(statusOrder, status))
	}
	if m.isFromCursors() && rank < len(statusOrder) {
		m.Status = statusOrder[rank]
	}
}

// correctAll corrects the messages of a page, for one group unless that is "". The caller does not hold the lock.
func (svc *Queries) correctAll(ctx context.Context, tenant queend.ID, group string, page []Message) error {
	for i := range page {
		m := &page[i]
		if !m.mayBeUnusual || !m.isFromCursors() {
			continue
		}
		scope := job.Scope{Tenant: tenant, Queue: m.Queue, Group: group}
		jobs, err := svc.jobs.OfMessage(ctx, scope, m.PartitionUUID, m.Offset)
		if err != nil {
			return err
		}
		m.correct(jobs)
	}
	return nil
}

// addJobs corrects a message, and adds what each group knows of its job.
func (svc *Queries) addJobs(ctx context.Context, tenant queend.ID, d *MessageDetail) error {
	jobs, err := svc.jobs.OfMessage(ctx, job.Scope{Tenant: tenant, Queue: d.Queue}, d.PartitionUUID, d.Offset)
	d.correct(jobs)
	for i := range jobs {
		j := &jobs[i]
		at := slices.IndexFunc(d.Groups, func(g GroupStanding) bool { return g.Group == j.Group })
		if at >= 0 && j.State != "" {
			d.Groups[at].take(j)
		}
		if !d.Dead && j.Failures >= d.Retries {
			d.Retries, d.LastError = j.Failures, cmp.Or(j.Error, d.LastError)
		}
	}
	return err
}

func (g *GroupStanding) take(j *job.Job) {
	g.Job = j
	if g.Status == StatusCompleted || g.Status == StatusPending {
		g.Status, g.DeadLetter = statusOfJob(j), j.DeadLetter
	}
}
