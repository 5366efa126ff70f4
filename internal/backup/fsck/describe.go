package fsck

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/segment"
)

// Item is one thing found in a file of a data directory.
type Item struct {
	Offset int64 // bytes from the start of the file
	Kind   string
	Fields []Field
}

// Field is a named value: a bool, int64, uint64 or string, or a []any of such
// values and of []Field.
type Field struct {
	Name  string
	Value any
}

// describe lists a struct's fields in order, flattening embedded structs and omitting zero ids and
// nil pointers. A dump tag overrides a field's name, and may end in ",omitzero".
func describe(v reflect.Value) []Field {
	var out []Field
	for f, value := range v.Fields() {
		if f.Tag.Get("dump") == "-" {
			continue
		}
		name, omitZero := strings.CutSuffix(f.Tag.Get("dump"), ",omitzero")
		if f.Anonymous && value.Kind() == reflect.Struct {
			out = append(out, describe(value)...)
		} else if plain := plainValue(value); plain != nil && (!omitZero || !value.IsZero()) {
			out = append(out, Field{cmp.Or(name, f.Name), plain})
		}
	}
	return out
}

// plainValue converts v to a Field value, or to nil if it is omitted.
func plainValue(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Bool:
		return v.Bool()
	case reflect.Int, reflect.Int32, reflect.Int64:
		return v.Int()
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return v.Uint()
	case reflect.String:
		return v.String()
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		if f, ok := reflect.TypeAssert[*where.Filter](v); ok {
			return f.Canonical()
		}
		return plainValue(v.Elem())
	case reflect.Struct:
		if text, ok := reflect.TypeAssert[state.SharedText](v); ok {
			return text.String()
		}
		return describe(v)
	case reflect.Array:
		if id, ok := reflect.TypeAssert[queend.ID](v); ok && !id.IsZero() {
			return id.String()
		}
	case reflect.Slice:
		return plainSlice(v)
	}
	return nil
}

func plainSlice(v reflect.Value) any {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return string(v.Bytes())
	}
	list := make([]any, 0, v.Len())
	for i := range v.Len() {
		list = append(list, plainValue(v.Index(i)))
	}
	return list
}

func timeText(us int64) string {
	return time.UnixMicro(us).UTC().Format("2006-01-02T15:04:05.000000Z")
}

// describeEvent returns an event's fields and messages.
func describeEvent(ev state.Event) (kind string, fields []Field, messages []segment.Message) {
	if p, ok := ev.(*state.Pushed); ok {
		d := codec.Decoder{Buf: p.Raw}
		for i := range p.Count {
			m := segment.Message{Offset: p.First + queend.Offset(i)}
			codec.ReadMessage(&d, &m)
			messages = append(messages, m)
		}
		return "pushed", []Field{
			{"partition", uint64(p.Partition)}, {"first", int64(p.First)}, {"messages", int64(p.Count)},
		}, messages
	}
	return state.EventName(ev), describe(reflect.ValueOf(ev).Elem()), nil
}

// describeMessage omits an unknown time.
func describeMessage(m *segment.Message) []Field {
	fields := []Field{{"offset", int64(m.Offset)}, {"id", m.ID.String()}, {"transactionId", string(m.TxnID)}}
	if m.Time != 0 {
		fields = append(fields, Field{"time", timeText(m.Time)})
	}
	if !m.TraceID.IsZero() {
		fields = append(fields, Field{"traceId", m.TraceID.String()})
	}
	if m.HasProducer {
		fields = append(fields, Field{"producerSub", string(m.Producer)})
	}
	if m.Headers != nil {
		fields = append(fields, Field{"headers", string(m.Headers)})
	}
	if m.Priority != 0 {
		fields = append(fields, Field{"priority", int64(m.Priority)})
	}
	if m.TTLSeconds != 0 {
		fields = append(fields, Field{"ttlSeconds", int64(m.TTLSeconds)})
	}
	if m.Encrypted {
		fields = append(fields, Field{"encrypted", true})
	}
	if m.Gone {
		return append(fields, Field{"gone", true})
	}
	return append(fields, Field{"payload", string(m.Payload)})
}

// describeEntry decodes a checkpoint entry by loading it into an empty state, and passes its items to emit.
func describeEntry(entry []byte, emit func(kind string, fields []Field) error) error {
	if len(entry) == 0 {
		return fmt.Errorf("%w: empty entry", codec.ErrDamagedRecord)
	}
	if ev, err := state.DecodeEvent(entry); ev != nil {
		if err != nil {
			return err
		}
		kind, fields, _ := describeEvent(ev)
		return emit(kind, fields)
	}
	s := state.New()
	switch entry[0] {
	case state.KindPartitionSnapshot:
		d := codec.Decoder{Buf: entry[1:]}
		d.Uint()
		addPlaceholderQueue(s, queend.QueueID(d.Uint()))
	case state.KindPageSnapshot:
		for _, id := range state.PageQueues(entry) {
			addPlaceholderQueue(s, id)
		}
	case state.KindDeadLetterSnapshot:
		d := codec.Decoder{Buf: entry[1:]}
		d.ID()
		addPlaceholderQueue(s, queend.QueueID(d.Uint()))
	}
	if err := s.LoadEntry(entry); err != nil {
		return err
	}
	if s.Partitions.Len() == 0 {
		return emit(describeLoaded(s, entry[0]))
	}
	var failed error
	malformed := s.Derive(func(p *state.Partition) {
		if failed == nil {
			failed = emit("partition", describePartition(p))
		}
	})
	return cmp.Or(failed, malformed)
}

func addPlaceholderQueue(s *state.State, id queend.QueueID) {
	rec := state.NewRecord(0)
	rec.Add(&state.QueueSet{ID: id})
	s.ApplyRecord(rec.Encoder.Buf)
}

// describeLoaded describes the one entry that was loaded into s.
func describeLoaded(s *state.State, kind byte) (string, []Field) {
	for _, l := range s.DeadLetters {
		return "deadLetter", []Field{
			{"id", l.ID.String()}, {"queue", uint64(l.Queue.ID)}, {"group", l.Group}, {"partition", uint64(l.Partition)},
			{"offset", int64(l.Offset)}, {"at", int64(l.StoredAt)}, {"failedAt", l.FailedAt},
		}
	}
	if kind != state.KindGlobalsSnapshot {
		return "nothing", nil
	}
	return "numbers", append([]Field{
		{"lastQueue", uint64(s.LastQueue)}, {"lastPartition", uint64(s.LastPartition)},
		{"lastGroup", uint64(s.LastGroup)}, {"lastFile", uint64(s.Catalog.LastFile)}, {"lastStamp", s.LastTimestamp},
		{"maintenance", s.Maintenance}, {"popMaintenance", s.PopMaintenance},
	}, describe(reflect.ValueOf(s.Totals))...)
}

func describePartition(p *state.Partition) []Field {
	return []Field{
		{"id", uint64(p.ID)}, {"queue", uint64(p.Queue.ID)}, {"uuid", p.UUID.String()}, {"name", p.Name},
		{"internal", !p.Listed}, {"created", p.Created}, {"lastTime", p.LastPush}, {"lastUse", p.LastUse},
		{"start", int64(p.Start)}, {"end", int64(p.End)}, {"flushed", int64(p.Flushed)},
		{"runs", plainValue(reflect.ValueOf(p.Runs()))},
		{"rows", plainValue(reflect.ValueOf(slices.Collect(p.Cursors.All())))},
	}
}
