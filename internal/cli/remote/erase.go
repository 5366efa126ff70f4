package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const eraseHelp = `

-erase also removes the dead letters, timers, results and traces of the partitions. It
returns when all that has left the files of every member and the live offloaded objects,
and it deletes quarantine/* and replaced-*. Names, ids, audit entries and keys stay. If a
member cannot be reached it exits with 1, and that member follows when it returns. The
broker goes on without the command, which can be repeated at any time.`

const keptFilesWarning = "an erasure also deletes quarantine/* and replaced-* in every data directory; " +
	"they may be the only copy of other data, so first take what you need"

// eraseResult is what -erase prints with -json.
type eraseResult struct {
	client.Erased
	client.ErasureStatus
}

func (r *Remote) erase(g *guard, req client.QueueErase) int {
	req.DryRun = true
	planned, err := Request(r, r.EraseQueue, req)
	if err != nil {
		return r.Failed(r.nameMissing(req.Queue, "", err))
	}
	if planned.Partitions == 0 {
		r.Note("no existing partition matches; what deleted ones have left in the files is erased too")
	}
	r.Note(keptFilesWarning)
	return g.run("erase "+describeErasure(req, planned), planned, func() int {
		req.DryRun = false
		begun, err := Request(r, r.EraseQueue, req)
		if err != nil && !isFinalRefusal(err) {
			defer r.Note("the erasure may have begun; repeat the command to finish it")
		}
		if err != nil {
			return r.Failed(err)
		}
		status, err := r.awaitErasure(begun)
		if err != nil {
			defer r.Note("the broker goes on with the erasure; repeat the command to wait for it")
			return r.Failed(err)
		}
		return r.reportErasure(req, eraseResult{begun, status})
	})
}

func describeErasure(req client.QueueErase, e client.Erased) string {
	atLeast := ""
	if e.Partial {
		atLeast = "at least "
	}
	where := command.Count(e.Partitions, "partition") + describePrefix(req.Prefix)
	if req.Partition != "" {
		where = describePartition(req.Partition, e.Partitions > 1)
	}
	return fmt.Sprintf("%s%s, %s, %s, %s and %s from %s of queue %q",
		atLeast, command.Count(e.Messages, "message"), command.Count(e.DeadLetters, "dead letter"),
		command.Count(e.Timers, "timer"), command.Count(e.Results, "result"),
		command.Count(e.Traces, "trace"), where, req.Queue)
}

func describePrefix(prefix string) string {
	if prefix == "" {
		return ""
	}
	return fmt.Sprintf(" with the prefix %q", prefix)
}

const (
	erasurePoll = 200 * time.Millisecond
	// absenceLimit is how long the command waits for members that cannot be reached, once all others are done.
	absenceLimit = 10 * time.Second
	// stallNotice is how long a step takes before it is reported without a terminal.
	stallNotice = 10 * time.Second
)

// awaitErasure returns when the erasure is done, or waits only for members that cannot be reached. It outlasts a
// restart of the broker or a change of leader, for as long as -timeout.
func (r *Remote) awaitErasure(begun client.Erased) (client.ErasureStatus, error) {
	progress := r.Progress()
	defer progress.End()
	answered, busy, noted := time.Now(), time.Now(), time.Now()
	for said := ""; ; time.Sleep(erasurePoll) {
		status, err := r.readErasure(begun)
		if err != nil {
			if isFinalRefusal(err) || time.Since(answered) > r.timeout {
				return status, err
			}
			progress.Update("waiting for the broker")
			busy = time.Now()
			continue
		}
		answered = time.Now()
		isReachable := func(m client.ErasingMember) bool { return m.Reachable }
		if len(status.Pending) == 0 || slices.ContainsFunc(status.Pending, isReachable) {
			busy = answered
		}
		if status.Done || answered.Sub(busy) > absenceLimit {
			return status, nil
		}
		doing := describeProgress(status)
		progress.Update("%s", doing)
		if doing != said && answered.Sub(noted) > stallNotice {
			progress.End()
			r.Note("%s", doing)
			said, noted = doing, answered
		}
	}
}

func (r *Remote) readErasure(begun client.Erased) (client.ErasureStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.timeout)
	defer cancel()
	return r.ErasureStatus(ctx, begun.Queue, begun.Erasure)
}

// isFinalRefusal reports whether repeating a request is of no use.
func isFinalRefusal(err error) bool {
	failure, ok := errors.AsType[*client.Error](err)
	return ok && failure.Status < http.StatusInternalServerError && failure.Status != http.StatusTooManyRequests
}

func describeProgress(s client.ErasureStatus) string {
	if s.Doing != "" || len(s.Pending) == 0 {
		return cmp.Or(s.Doing, "waiting for the reports of the members")
	}
	var parts []string
	for _, m := range s.Pending {
		doing := cmp.Or(m.Doing, "beginning")
		if !m.Reachable {
			doing = "cannot be reached"
		}
		if m.ID != 0 {
			doing = fmt.Sprintf("member %d: %s", m.ID, doing)
		}
		parts = append(parts, doing)
	}
	return strings.Join(parts, "; ")
}

func (r *Remote) reportErasure(req client.QueueErase, res eraseResult) int {
	verb, code := "erased", exit.OK
	if !res.Done {
		verb, code = "removed", exit.Failure
	}
	r.Result(res, "%s %s", verb, describeErasure(req, res.Erased))
	for _, m := range res.Pending {
		r.Note("member %d at %s cannot be reached, and its files still hold the data; it erases them when it returns",
			m.ID, m.Address)
	}
	switch {
	case r.JSON:
	case res.BucketUntil == nil:
		r.Printf("backups that were made before now still hold the data, until you delete them\n")
	default:
		r.Printf("older backups and retired objects in the bucket still hold the data until %s\n",
			command.FormatTime(res.BucketUntil.Time()))
		r.Printf("so do earlier timelines and backup files, until you delete them\n")
	}
	return code
}
