package transfer

import (
	"time"

	"queend/client"
	"queend/internal/cli/remote"
)

// cursorsPerRequest is the maximum number of cursors that one request sets.
const cursorsPerRequest = 50_000

// cursor says that a group has completed the messages from From up to Next, or without From all before Next.
type cursor struct {
	Partition string `json:"partition"`
	From      *int64 `json:"from,omitempty"`
	Next      int64  `json:"next"`
}

// groupsOf returns the groups that must exist before the messages of a queue are stored. The options of a spread queue
// depend on them.
func (m *importer) groupsOf(v *exportLine, isSpread bool) ([]client.ImportedGroup, error) {
	used, err := m.usedQueue(v.Queue)
	switch {
	case err != nil, v.Merge, v.Last:
		return nil, err
	case v.Groups != nil && m.marks.partial: // the filter may have dropped the line of a group
		return nil, nil
	case v.Groups != nil:
		return v.Groups, nil
	case m.ahead != nil:
	case used != nil, isSpread:
		err = m.readAhead()
	}
	if m.ahead == nil {
		return nil, err
	}
	return m.ahead.groups[v.Queue], err
}

// register creates groups one by one, because the filters of a request are limited in size.
func (m *importer) register(queue string, groups ...client.ImportedGroup) error {
	for i := range groups {
		if err := m.sendGroup(queue, groups[i]); err != nil {
			return err
		}
	}
	return nil
}

func (m *importer) sendGroup(queue string, group any) error {
	body := map[string]any{"queue": queue, "groups": []any{group}}
	if m.deleted {
		body["deleted"] = true
	}
	return m.postImport(queue, body)
}

// pauseAgain pauses the groups that were paused when their queue was deleted, before their messages come back.
func (m *importer) pauseAgain(v *exportLine, groups []client.ImportedGroup) error {
	for _, g := range groups {
		seconds, paused := v.Pauses[g.Name]
		if !paused || !m.deleted {
			continue
		}
		newer, err := sinceDeletion(m.Remote, v.Queue, g.Name, "group.pause", "group.resume")
		if err != nil {
			return err
		}
		if len(newer) > 0 { // an operator or an earlier import has decided
			continue
		}
		ctx, cancel := m.Context(0)
		_, err = m.Pause(ctx, client.Subscription{Queue: v.Queue, Group: g.Name}, time.Duration(seconds)*time.Second)
		cancel()
		if err != nil {
			return err
		}
		m.Note("group %q is paused on queue %q, as it was before the deletion", g.Name, v.Queue)
	}
	return nil
}

// group creates a group with its cursors, which pass the copies of the messages that it has completed.
func (m *importer) group(v *exportLine) error {
	g := struct {
		client.ImportedGroup
		Cursors []cursor `json:"cursors,omitempty"`
	}{ImportedGroup: v.importedGroup()}
	limit := remote.BatchLimit(cursorsPerRequest)
	_, err := limit.Send(len(v.Cursors), func(from, to int) error {
		g.Cursors = nil
		for _, c := range v.Cursors[from:to] {
			g.Cursors = append(g.Cursors, m.translate(v.Queue, c)...)
		}
		return m.sendGroup(v.Queue, g)
	})
	if err != nil {
		return err
	}
	return m.appendMissed(v)
}

// translate returns what an exported cursor means in the importing broker.
func (m *importer) translate(queue string, c client.Cursor) (all []cursor) {
	copies := m.partition(queue, c.Partition).copies
	for _, x := range copies.before(c.Next) {
		all = append(all, cursor{c.Partition, &x.target, x.target + x.count})
	}
	if len(all) > 0 {
		return all
	}
	first := int64(0)
	if len(copies) > 0 {
		first = copies[0].target
	}
	return []cursor{{c.Partition, &first, first}}
}
