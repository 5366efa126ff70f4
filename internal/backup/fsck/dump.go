package fsck

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/codec"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
	"queend/segment"
)

// ErrUnknownFile means that a file has no format of a data directory.
var ErrUnknownFile = errors.New("no file of a data directory")

const damageKind = "damage"

// Damaged reports whether the item is about damage.
func (i *Item) Damaged() bool { return i.Kind == damageKind }

// Dump visits the contents of a segment, checkpoint or log file, the log's close mark, FORMAT,
// or a file of a cluster member. It detects the type from the contents, so quarantined files work
// too. Damage is an item as well, and reading continues after it where possible.
func Dump(path string, visit func(Item) error) error {
	head, err := readHead(path)
	if err != nil {
		return err
	}
	d := &dumper{path: path, visit: visit}
	switch {
	case strings.HasPrefix(head, "queenseg"):
		err = d.segment()
	case strings.HasPrefix(head, datadir.CheckpointMagic):
		err = d.checkpoint()
	case raftlog.IsVote(head):
		err = d.vote()
	case raftlog.IsBase(head):
		err = d.base()
	case raftlog.IsEndMark(head):
		err = d.endMark()
	case datadir.IsIdentity(head):
		err = d.identity()
	case strings.HasPrefix(head, datadir.FormatName+" "):
		err = d.item(0, "format", []Field{{"text", strings.TrimSpace(head)}})
	default:
		err = d.log([]byte(head))
	}
	return err
}

func readHead(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read from
	head, err := io.ReadAll(io.LimitReader(f, 64))
	return string(head), err
}

type dumper struct {
	path  string
	visit func(Item) error
	found bool // an item other than damage was visited
}

func (d *dumper) item(at int64, kind string, fields []Field) error {
	d.found = d.found || kind != damageKind
	return d.visit(Item{at, kind, fields})
}

// damage turns a corruption error into an item, and returns any other error.
func (d *dumper) damage(err error) error {
	if !store.IsDamage(err) && !errors.Is(err, codec.ErrDamagedRecord) {
		return err
	}
	return d.item(max(errorOffset(err), 0), damageKind, []Field{{"text", err.Error()}})
}

// log dumps a log file or the close mark.
func (d *dumper) log(head []byte) error {
	last, ok, err := log.ParseMark(head)
	if err != nil {
		return err
	}
	if ok {
		return d.item(0, "closed", []Field{{"last", uint64(last)}})
	}
	return log.ScanFile(d.path, d.group, func(bad *log.Damage) error {
		if bad.Offset == 0 && !d.found {
			if found, err := d.holdsGroups(); err != nil || !found {
				return errors.Join(err, fmt.Errorf("%s: %w", d.path, ErrUnknownFile))
			}
		}
		return d.item(bad.Offset, damageKind, []Field{{"text", bad.Reason}})
	})
}

var errStopScan = errors.New("enough")

// holdsGroups reports whether the file contains any valid commit group.
func (d *dumper) holdsGroups() (bool, error) {
	err := log.ScanFile(d.path, func(log.Group) error { return errStopScan }, func(*log.Damage) error { return nil })
	if err == errStopScan {
		return true, nil
	}
	return false, err
}

// group dumps a commit group with its records, events and messages.
func (d *dumper) group(g log.Group) error {
	if err := d.item(g.Offset, "group", []Field{
		{"generation", g.Generation}, {"first", uint64(g.First)}, {"last", uint64(g.Last)}, {"durable", uint64(g.Durable)},
	}); err != nil {
		return err
	}
	for lsn, raw := range g.Records() {
		dump := d.record
		switch logOf(raw) {
		case raftLog:
			dump = d.raftRecord
		case storageJournal:
			dump = d.journalRecord
		case singleLog:
		}
		if err := dump(g.Offset, lsn, raw); err != nil {
			return err
		}
	}
	return nil
}

// record dumps a record of the broker with its events and messages.
func (d *dumper) record(at int64, lsn queend.LSN, raw []byte) error {
	return d.events(at, "record", []Field{{"lsn", uint64(lsn)}}, raw)
}

// events dumps an item that has some fields and the time of a record, and then the record's events.
func (d *dumper) events(at int64, kind string, fields []Field, raw []byte) error {
	timestamp, _ := state.RecordTimestamp(raw) //nolint:errcheck // DecodeRecord reports it below
	failed := d.item(at, kind, append(fields, Field{"time", timeText(timestamp)}))
	_, err := state.DecodeRecord(raw, func(ev state.Event) {
		if failed == nil {
			failed = d.event(at, ev)
		}
	})
	if failed != nil || err == nil {
		return failed
	}
	return d.item(at, damageKind, []Field{{"text", err.Error()}})
}

func (d *dumper) event(at int64, ev state.Event) error {
	kind, fields, messages := describeEvent(ev)
	if err := d.item(at, kind, fields); err != nil {
		return err
	}
	for i := range messages {
		if err := d.item(at, "message", describeMessage(&messages[i])); err != nil {
			return err
		}
	}
	return nil
}

func (d *dumper) checkpoint() error {
	header, err := datadir.ReadCheckpointHeader(d.path)
	if err != nil {
		return d.damage(err)
	}
	if err := d.item(0, "checkpoint", []Field{
		{"serial", header.Serial}, {"base", header.Base}, {"prev", header.Prev}, {"lsn", uint64(header.LSN)},
	}); err != nil {
		return err
	}
	var failed error
	info, err := datadir.ReadCheckpoint(d.path, func(entry []byte) error {
		return describeEntry(entry, func(kind string, fields []Field) error {
			failed = d.item(0, kind, fields)
			return failed
		})
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		return d.damage(err)
	}
	return d.item(info.Size-datadir.CheckpointTrailerSize, "end", []Field{{"durable", uint64(info.Durable)}, {"size", info.Size}})
}

func (d *dumper) segment() error {
	err := readSegment(d.path, func(r *segment.Reader) error {
		if err := d.item(0, "segment", []Field{{"file", uint64(r.File())}}); err != nil {
			return err
		}
		return r.Entries(func(e segment.Entry) error { return d.run(r, e) })
	})
	if errors.Is(err, segment.ErrDamaged) {
		return d.damage(err)
	}
	return err
}

// run dumps one run, skipping unreadable messages one at a time.
func (d *dumper) run(r *segment.Reader, e segment.Entry) error {
	if err := d.item(int64(e.Pos), "run", []Field{
		{"queue", uint64(e.Queue)}, {"partition", uint64(e.Partition)}, {"first", int64(e.First)},
		{"last", int64(e.Last)}, {"payloadFrom", int64(e.PayloadFrom)}, {"bytes", e.Bytes}, {"lastTime", timeText(e.LastTime)},
	}); err != nil {
		return err
	}
	reported := ""
	for off := e.First; off <= e.Last; {
		messages, err := r.Messages(e, off, 1000, 1<<20)
		if err != nil {
			messages, err = r.Messages(e, off, 1, math.MaxInt)
		}
		if err != nil || len(messages) == 0 {
			if err != nil && err.Error() != reported {
				reported = err.Error()
				if err := d.damage(err); err != nil {
					return err
				}
			}
			off++
			continue
		}
		for i := range messages {
			if err := d.item(int64(e.Pos), "message", describeMessage(&messages[i])); err != nil {
				return err
			}
		}
		off += max(1, messages[len(messages)-1].Offset+1-off)
	}
	return nil
}
