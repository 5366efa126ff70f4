package transfer

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/remote"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// After the deletion of a queue, a worker's next pop registers its group anew. In the mode "new" the group then misses
// what has been pushed in between. A seek would repeat all that it has completed since, so -deleted appends those
// messages again, for that group alone.

// appendMissed does that for the group of a line.
func (m *importer) appendMissed(v *exportLine) error {
	start, existed := m.groupStarts[v.Queue][v.Group]
	registeredAnew := existed && start != v.Start
	if !m.deleted || !registeredAnew {
		return nil
	}
	seeks, err := seeksSinceDeletion(m.Remote, v.Queue, v.Group)
	if err != nil {
		return fmt.Errorf("the seeks of group %q: %w", v.Group, err)
	}
	q, err := remote.Request(m.Remote, m.Queue, v.Queue)
	if err != nil {
		return err
	}
	for _, p := range q.Partitions {
		if first := m.partition(v.Queue, p.Name).before; first != nil && *first == 0 {
			continue // this run has begun the partition, after the group had registered
		}
		found, err := readCompletions(m.Remote, v.Queue, p.Name, 0)
		for _, missed := range found.Missed {
			if missed.Group == v.Group {
				from := client.Position{Queue: v.Queue, Partition: p.Name, Offset: missed.First}
				err = m.appendRange(from, missed, seeks)
			}
		}
		if err != nil {
			return fmt.Errorf("the messages of partition %q that group %q has missed: %w", p.Name, v.Group, err)
		}
	}
	return nil
}

func (m *importer) appendRange(at client.Position, missed groupRange, seeks []seek) error {
	at.OriginalIDs = true
	for at.Offset <= missed.Last {
		f, err := fetch(m.Remote, at)
		if err != nil {
			return err
		}
		if len(f.Records) == 0 {
			return fmt.Errorf("offset %d has been removed meanwhile", at.Offset)
		}
		for _, rec := range f.Records[:min(int64(len(f.Records)), missed.Last+1-at.Offset, remote.MaxPushItems)] {
			if slices.ContainsFunc(seeks, func(s seek) bool { return s.reaches(at.Partition, &rec) }) {
				return m.push()
			}
			msg, err := m.messageOf(new(messageLine(at.Queue, at.Partition, &rec)))
			if err != nil {
				return err
			}
			msg.Done, msg.OnlyGroup, msg.Missed = nil, missed.Group, true
			m.batch, at.Offset = append(m.batch, msg), rec.Offset+1
		}
		if err := m.push(); err != nil {
			return err
		}
	}
	return nil
}

// seek is the target of a seek, as the audit trail has it. A cursor does not show where it has been.
type seek struct {
	partition   string // "" for all
	parallel    bool   // the name of a pool stands for all its partitions, unless there is an offset
	ToBeginning bool
	Offset      *int64
	Timestamp   json.RawMessage // a text or a number
}

// reaches reports whether the seek has given its group a message, and so all later ones too.
func (s seek) reaches(partition string, rec *client.Record) bool {
	inPool := s.parallel && s.Offset == nil && state.InPoolNamed(partition, s.partition)
	switch {
	case s.partition != "" && s.partition != partition && !inPool:
		return false
	case s.Offset != nil:
		return *s.Offset <= rec.Offset
	}
	target, hasTime := consume.ParseTime(strings.Trim(string(s.Timestamp), `"`))
	pushed, _ := consume.ParseTime(rec.Time)
	return s.ToBeginning || (hasTime && target <= pushed)
}

// seeksSinceDeletion returns the targets of a group's seeks.
func seeksSinceDeletion(r *remote.Remote, queue, group string) (seeks []seek, err error) {
	parallel, err := r.IsParallel(queue)
	if err != nil {
		return nil, err
	}
	entries, err := sinceDeletion(r, queue, group, "group.seek")
	for _, entry := range entries {
		s := seek{partition: wire.OrZero(entry.Partition), parallel: parallel}
		if err := json.Unmarshal(entry.Details, &s); err != nil {
			return nil, err
		}
		seeks = append(seeks, s)
	}
	return seeks, err
}

// sinceDeletion returns some actions on a group that have certainly happened since its queue was last deleted.
func sinceDeletion(r *remote.Remote, queue, group string, actions ...string) (found []client.AuditEntry, err error) {
	for query := (client.AuditQuery{Queue: queue}); ; {
		page, err := remote.Request(r, r.Audit, query)
		if err != nil {
			return nil, err
		}
		for _, entry := range page.Entries {
			if entry.Action == "queue.delete" {
				return found, nil
			}
			if slices.Contains(actions, entry.Action) && wire.OrZero(entry.Group) == group && !entry.Uncertain {
				found = append(found, entry)
			}
		}
		if page.NextAfter == nil {
			return found, nil
		}
		query.After = *page.NextAfter
	}
}
