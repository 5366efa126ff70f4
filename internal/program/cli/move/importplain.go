package move

import (
	"encoding/json"
	"errors"
	"fmt"

	"queend/client"
)

// A broker up to version 0.3.0 has no route for importing messages, and a token below the role admin cannot use it.
// The messages are then pushed, and the cursors are set afterwards.

// probe finds that out, once.
func (m *importer) probe() error {
	if m.probed {
		return nil
	}
	_, err := m.send(nil)
	m.probed, m.plainPushes = true, lacksRoute(err)
	switch {
	case !m.plainPushes:
		return err
	case m.purged, m.deleted:
		return fmt.Errorf("-purged and -deleted need the role admin and a broker that is newer than 0.3.0: %w", err)
	}
	return nil
}

func (m *importer) sendAsPush(batch []message) (results []messageResult, err error) {
	items := make([]client.Item, len(batch))
	for i := range batch {
		items[i] = batch[i].Item
	}
	body, err := pushBody(items)
	if err != nil {
		return nil, err
	}
	ctx, cancel := m.Context(0)
	defer cancel()
	err = m.Post(ctx, "/api/v1/push", body, &results)
	for i := range results {
		if results[i].Status == "buffered" {
			return nil, errors.New("push maintenance is on: what is pushed has no place yet")
		}
		results[i].Copy = true // nothing tells a duplicate from the message of an earlier import
	}
	return results, err
}

// pushWithoutDedup pushes a message whose transaction id occurred earlier in its partition. In the source the two were
// further apart than the deduplication window, but here the earlier one was just pushed.
func (m *importer) pushWithoutDedup(queue string) error {
	window := func(seconds any) error {
		options := map[string]any{"dedupWindowSeconds": seconds}
		_, err := m.configure(map[string]any{"queue": queue, "mode": "merge", "options": options})
		return err
	}
	if err := window(0); err != nil {
		return err
	}
	return errors.Join(m.push(), window(m.dedupWindow(queue)))
}

// dedupWindow is the queue's dedupWindowSeconds as imported, nil for the default.
func (m *importer) dedupWindow(queue string) *int64 {
	var options struct{ DedupWindowSeconds *int64 }
	if err := json.Unmarshal(m.options[queue], &options); err != nil {
		return nil
	}
	return options.DedupWindowSeconds
}

// plainCursor returns a cursor that passes the completed messages only as far as no other precedes them.
func plainCursor(partition string, done spans) cursor {
	c := cursor{Partition: partition}
	for _, x := range done {
		if x.target == c.Next {
			c.Next += x.count
		}
	}
	return c
}
