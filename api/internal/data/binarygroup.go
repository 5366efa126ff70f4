package data

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"queend/api/internal/httpx"
)

// group is the head of some messages for one partition.
type group struct {
	queue, partition []byte
	count            uint64

	// Only a framed group has these.
	compressed []byte
	size       int // of its frames
}

// eachGroup calls visit for every group. In a plain body, visit must consume the group's items from in.
func (d *decoder) eachGroup(visit func(g group, in *reader) error) error {
	in := reader{rest: d.groups}
	count := in.u32()
	switch {
	case in.short:
		return errShort
	case count > httpx.MaxItems:
		return fmt.Errorf("it declares %d groups: %w", count, httpx.ErrTooManyItems)
	}
	for i := range count {
		g, err := d.readGroup(&in)
		if err == nil {
			err = visit(g, &in)
		}
		if err != nil {
			return fmt.Errorf("groups[%d]: %w", i, err)
		}
	}
	if len(in.rest) > 0 {
		return in.leftOver("the last group")
	}
	return nil
}

func (d *decoder) readGroup(in *reader) (g group, err error) {
	g = group{queue: in.s16(), partition: in.s16(), count: in.u32()}
	if d.flags&flagFramed != 0 {
		g.compressed = in.s32()
	}
	if in.short {
		return g, errShort
	}
	if err := checkName("queue", g.queue); err != nil {
		return g, err
	}
	if err := checkName("partition", g.partition); err != nil {
		return g, err
	}
	if d.flags&flagFramed != 0 {
		g.size, err = declaredSize(g.compressed)
	}
	return g, err
}

// eachMessage calls visit for every message of an inflated body, in order. i counts within the group.
func (d *decoder) eachMessage(visit func(g group, i uint64, m message) error) error {
	inflated := d.inflated
	return d.eachGroup(func(g group, in *reader) error {
		var frames reader
		if d.flags&flagFramed != 0 {
			frames.rest, inflated = inflated[:g.size], inflated[g.size:]
			in = &frames
		}
		for i := range g.count {
			m, err := d.readMessage(in)
			if err == nil {
				err = visit(g, i, m)
			}
			if err != nil {
				return fmt.Errorf("items[%d]: %w", i, err)
			}
		}
		if len(frames.rest) > 0 {
			return frames.leftOver("its last message")
		}
		return nil
	})
}

// checkName refuses what JSON cannot have as a name or an id.
func checkName(field string, name []byte) error {
	for _, c := range name {
		if c < 0x20 {
			return errors.New(field + " has a control character")
		}
	}
	if !utf8.Valid(name) {
		return errors.New(field + " is not UTF-8")
	}
	return nil
}
