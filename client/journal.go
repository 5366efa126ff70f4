package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"queend/api/wire"
)

// The kinds of the entries of a journal, which docs/rules/step-rules.md describes.
const (
	EntryStep     = wire.EntryStep
	EntrySleep    = wire.EntrySleep
	EntryWait     = wire.EntryWait
	EntryReceived = wire.EntryReceived
	EntryChildren = wire.EntryChildren
	EntryEvent    = wire.EntryEvent
	EntryChild    = wire.EntryChild
)

// Journal returns all entries of the journal of a job, the oldest first. A job that has no steps and no events has
// none.
func (c *Client) Journal(ctx context.Context, ref JobRef) (Journal, error) {
	return joinPages(func(earlier string) (Journal, error) {
		return getBelowJob[Journal](ctx, c, ref, "journal", map[string]string{"earlier": earlier})
	})
}

// joinPages reads the pages of a journal, which come from the newest to the oldest (WF2). It begins again if the broker
// has moved the journal between two of them.
func joinPages(read func(earlier string) (Journal, error)) (Journal, error) {
	whole, err := read("")
	pages := [][]JournalEntry{whole.Entries}
	for err == nil && whole.Earlier != "" {
		var page Journal
		page, err = read(whole.Earlier)
		if isConflict(err) {
			whole, err = read("")
			pages = [][]JournalEntry{whole.Entries}
			continue
		}
		pages, whole.Earlier = append(pages, page.Entries), page.Earlier
	}
	if err != nil {
		return Journal{}, err
	}
	if len(pages) > 1 {
		slices.Reverse(pages)
		whole.Entries = slices.Concat(pages...)
	}
	return whole, nil
}

// isConflict reports whether the broker itself has responded with 409.
func isConflict(err error) bool {
	refusal, isResponse := errors.AsType[*Error](err)
	return isResponse && !refusal.Foreign && refusal.Status == http.StatusConflict
}

// getBelowJob reads a route below that of a job. It leaves out the parameters that are empty.
func getBelowJob[T any](
	ctx context.Context, c *Client, ref JobRef, name string, parameters map[string]string,
) (out T, err error) {
	if err := ref.check(); err != nil {
		return out, err
	}
	query := ref.query()
	maps.Copy(query, queryOf(parameters))
	return get[T](ctx, c, api("jobs", ref.Queue, ref.ID, name), query)
}

// query returns the parameters that tell the job from others with its id.
func (ref JobRef) query() url.Values {
	return queryOf(map[string]string{"partition": ref.Partition, "group": ref.Group})
}

// ListChildren returns a page of the unfinished children of a job. A moment after its end, a child leaves this list and
// becomes an [EntryChild] of the [Client.Journal]. after is the NextAfter of the previous page, and a limit of 0 means
// the default.
func (c *Client) ListChildren(ctx context.Context, ref JobRef, after string, limit int) (JobPage, error) {
	return getBelowJob[JobPage](ctx, c, ref, "children", map[string]string{"after": after, "limit": numberText(limit)})
}

// JobEvent is an event for [Client.SendEvent].
type JobEvent struct {
	Name  string
	Value any // up to 256 KiB of JSON

	// ID makes the job ignore the event if it has had one with the same ID. The default is a random one, so that the
	// client can repeat its request.
	ID string
}

// SendEvent stores an event for a job, which takes it with [Event], and returns its number among the events of that
// job. It is kept if the job does not wait for it yet. For an unknown job the error matches [ErrNotFound], and for
// one that has ended and is no dead letter it is an [Error] with the status 409.
func (c *Client) SendEvent(ctx context.Context, ref JobRef, event JobEvent) (number int64, err error) {
	if err := checkUTF8(event.Name, event.ID); err != nil {
		return 0, err
	}
	value, err := encodeResult(event.Value)
	if err != nil {
		return 0, fmt.Errorf("the value of event %q: %w", event.Name, err)
	}
	if !c.verbatim {
		event.ID = cmp.Or(event.ID, rand.Text())
	}
	body := struct {
		Name  string          `json:"name"`
		Value json.RawMessage `json:"value"`
		ID    string          `json:"id,omitempty"`
	}{event.Name, json.RawMessage(value), event.ID}
	out, err := callJob[wire.EventStored](ctx, c, ref, true, "events", body)
	return out.Number, err
}

// RetryJobFrom is [Client.RetryJob] for a suspended, retrying or failed job that also forgets one of its steps and all
// later ones, so that they run again with new keys. The job keeps its events.
func (c *Client) RetryJobFrom(ctx context.Context, ref JobRef, step string) (Job, error) {
	if step == "" { // the broker would take it for a plain retry
		return Job{}, fmt.Errorf("%w: the name of the step is empty", ErrBadRequest)
	}
	if err := checkUTF8(step); err != nil {
		return Job{}, err
	}
	return callJob[Job](ctx, c, ref, false, "retry", map[string]string{"from": step})
}
