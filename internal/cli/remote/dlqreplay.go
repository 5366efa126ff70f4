package remote

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// replay moves pages until it has moved as many dead letters as matched at the start,
// or until a page moves none. It cannot run until the list is empty: rejected dead
// letters stay at its head, and replayed ones may fail and return.
func (l *dlqOptions) replay() int {
	if l.id != "" || l.payload != "" {
		return l.replayOne()
	}
	var sum client.Replay
	p := l.Progress()
	goal := int64(l.limit)
	for first := true; first || sum.Replayed < goal; first = false {
		limit := DeadLetterPageSize
		if goal > 0 {
			limit = min(limit, int(goal-sum.Replayed))
		}
		page, err := Request(l.Remote, l.ReplayMany, client.BulkReplay{Filter: l.filter, Limit: limit, DryRun: l.dryRun, OnlyGroup: l.onlyGroup})
		if err != nil {
			p.End()
			return l.Failed(fmt.Errorf("%w; %d were replayed before", err, sum.Replayed))
		}
		if first {
			sum.Matched = page.Matched
			goal = cmp.Or(goal, page.Matched)
		}
		sum.Replayed += page.Replayed
		sum.Duplicates, sum.Failed, sum.Remaining = page.Duplicates, page.Failed, page.Remaining
		p.Update("%d of %d replayed", sum.Replayed, goal)
		if l.dryRun || page.Replayed == 0 {
			break
		}
	}
	p.End()
	if sum.Matched == 0 {
		l.explainNone()
	}
	return l.reportReplay(sum)
}

func (l *dlqOptions) reportReplay(sum client.Replay) int {
	switch {
	case l.JSON:
		l.PrintJSON(sum)
	case l.dryRun:
		fmt.Fprintf(l.Stdout, "%d match\n", sum.Matched)
	default:
		fmt.Fprintf(l.Stdout, "%d replayed, %d duplicates, %d failed, %d remain\n", sum.Replayed, sum.Duplicates, sum.Failed, sum.Remaining)
	}
	if sum.Failed > 0 {
		l.Explain("replay one that has failed with -id to see why; a group with a filter may need -only-group")
		return exit.Failure
	}
	return exit.OK
}

// replayOne replays the only dead letter that the flags select.
func (l *dlqOptions) replayOne() int {
	payload, err := l.correctedPayload()
	if err != nil {
		return l.UsageError(fmt.Errorf("-payload: %w", err))
	}
	id, err := l.findOne()
	if err != nil {
		return l.Failed(err)
	}
	if l.dryRun {
		return l.reportReplay(client.Replay{Matched: 1, Remaining: 1})
	}
	pushed, err := Request(l.Remote, l.ReplayOne, client.SingleReplay{ID: id, Payload: payload, OnlyGroup: l.onlyGroup})
	switch {
	case err != nil:
		return l.Failed(err)
	case pushed.Status == "duplicate":
		return l.reportReplay(client.Replay{Matched: 1, Duplicates: 1, Remaining: 1})
	}
	return l.reportReplay(client.Replay{Matched: 1, Replayed: 1})
}

// findOne returns the id of the dead letter that matches the filters and -id. It pages
// through the list, which cannot be filtered by transaction id.
func (l *dlqOptions) findOne() (id string, err error) {
	p := l.Progress()
	defer p.End()
	for at, total := 0, 1; at < total; at += DeadLetterPageSize {
		page, err := l.page(DeadLetterPageSize, at)
		if err != nil {
			return "", err
		}
		for _, d := range page.Messages {
			switch {
			case l.id == d.ID:
				return d.ID, nil
			case l.id != "" && l.id != d.TransactionID, id == d.ID: // new failures shift the pages
			case id != "":
				return "", errors.New("several dead letters match; choose one with -id, -group or -partition, or by the id that dlq list -json prints")
			default:
				id = d.ID
			}
		}
		total = int(page.TotalCount)
		p.Update("%d of %d dead letters searched", at, total)
	}
	if id == "" {
		return "", errors.New(cmp.Or(l.missing(l.filter.Queue, ""), fmt.Sprintf("no matching dead letter in queue %q", l.filter.Queue)))
	}
	return id, nil
}

// correctedPayload returns the one JSON value of -payload, or nil without that flag.
func (l *dlqOptions) correctedPayload() (json.RawMessage, error) {
	if l.payload == "" {
		return nil, nil
	}
	return command.OneValue(l.Console, l.payload)
}
