package move

import (
	"fmt"

	"queend/client"
	"queend/internal/program/cli/remote"
)

// After the deletion of a queue, a worker's next pop registers its group anew. In the mode "new" the group then misses
// what has been pushed in between. A seek would repeat all that it has completed since, so -deleted appends those
// messages again, for that group alone.

// appendMissed does that for the group of a line.
func (m *importer) appendMissed(v *exportLine) error {
	if !m.deleted || m.used[v.Queue] == nil {
		return nil
	}
	q, err := remote.Request(m.Remote, m.Queue, v.Queue)
	if err != nil {
		return err
	}
	for _, p := range q.Partitions {
		found, err := readCompletions(m.Remote, v.Queue, p.Name)
		for _, missed := range found.Missed {
			if missed.Group == v.Group {
				err = m.appendRange(client.Position{Queue: v.Queue, Partition: p.Name, Offset: missed.First}, missed)
			}
		}
		if err != nil {
			return fmt.Errorf("the messages of partition %q that group %q has missed: %w", p.Name, v.Group, err)
		}
	}
	return nil
}

func (m *importer) appendRange(at client.Position, missed groupRange) error {
	for at.Offset <= missed.Last {
		f, err := fetch(m.Remote, at)
		if err != nil {
			return err
		}
		if len(f.Records) == 0 {
			return fmt.Errorf("offset %d has been removed meanwhile", at.Offset)
		}
		for _, rec := range f.Records[:min(int64(len(f.Records)), missed.Last+1-at.Offset, remote.MaxPushItems)] {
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
