package state

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
	"queend/internal/queue/where"
	"queend/segment"
)

// exampleEvents has one event of every kind, with every part set.
func exampleEvents() []Event {
	return slices.Concat(format1Events(), format2Events(), format4Events(), format5Events(), format6Events(),
		format7Events())
}

func format1Events() []Event {
	id := func(b byte) queend.ID { return queend.ID{0: 1, 6: 0x70, 15: b} }
	var message codec.Encoder
	codec.AppendMessage(&message, &segment.Message{
		ID: id(1), TxnID: []byte("txn"), TraceID: id(2), Producer: []byte("sub"), HasProducer: true,
		Headers: []byte(`{"h":"v"}`), Encrypted: true, Payload: []byte(`{"n":1}`),
	})
	var minted codec.Encoder
	codec.AppendMessage(&minted, &segment.Message{ID: id(3), TxnID: id(3).Append(nil), Payload: []byte(`null`)})
	options := DefaultOptions()
	options.MaxDeliveries, options.RequireLease = 9, true
	return []Event{
		&QueueSet{ID: 1, UUID: id(4), Tenant: DefaultTenant, Name: "q.t", Created: 5, Namespace: "q", Task: "t", Implicit: true, Options: options},
		&QueueGone{ID: 1},
		&PartitionNew{ID: 2, Queue: 1, UUID: id(5), Name: "p", Created: 6, Internal: true},
		&PartitionGone{ID: 2},
		&GroupSet{ID: 3, Queue: 1, Name: "g", Created: 7, Mode: "new", Conflation: true, Seed: 8, Start: 9, SeedMax: 2, Popped: true},
		&GroupGone{ID: 3},
		&LabelSet{LabelKey: LabelKey{Tenant: DefaultTenant, Namespace: "n", Task: "t", Group: "g"}, Mode: "all", Conflation: true, Seed: BeforeAll, Gone: true},
		&Pushed{Partition: 2, First: 10, Count: 2, Raw: append(message.Buf, minted.Buf...)},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Committed: queend.NoOffset, LastDelivery: 11}},
		&CursorSet{Partition: 2, Cursor: Cursor{
			Group: 3, Committed: 12, LastDelivery: 13, Settled: id(6), SettledFrom: 14, SettledTo: 15,
			Inflight: &Inflight{
				Lease: id(7), LeaseUntil: 16, BatchEnd: 17, Conflated: true, Claimed: 18, Retry: 19, NotBefore: 20,
				AttemptStart: 21, AttemptEnd: 22, Attempts: 23, Isolate: 24, HeadOffset: 25, HeadAttempts: 26,
			},
		}},
		&LogStart{Partition: 2, Start: 27},
		&DeadLettered{ID: id(8), Queue: 1, Group: "g", Partition: 2, Offset: 28, StoredAt: 29},
		&DeadLetterGone{ID: id(8)},
		&FileNew{ID: 4, Bytes: 30, Gone: []queend.FileID{1, 2}},
		&FileRuns{ID: 4, Replaces: []queend.FileID{1}, Runs: []PartitionRun{{Partition: 2, Run: index.Run{
			File: 4, First: 31, Last: 32, PayloadFrom: 33, Pos: 34, Size: 35, Bytes: 36, LastTime: 37,
		}}}},
		&FileGone{ID: 4},
		&FlagsSet{Maintenance: true, PopMaintenance: true},
		&Counted{Totals: Totals{1, 2, 3, 4, 5, 6, 7, 8, 9}},
		&IDsGone{Partition: 2, Below: 38},
		&SpoolDrained{SpoolPosition{File: 5, Offset: 39}},
	}
}

// format2Events has an event for everything that format 2 adds.
func format2Events() []Event {
	return []Event{
		&GroupPaused{ID: 3, Until: 40},
		&Reserved{Partition: 2, Reservation: Reservation{First: 41, Last: 42, Group: "g"}},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{Lease: queend.ID{1}, Worker: "w"}}},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{Retry: 1, RetryFor: 43}}},
		&QueueSet{ID: 1, Options: Options{RetryPerMessage: true}},
		&QueueSet{ID: 1, Options: Options{MaxMessages: 44}},
		&QueueSet{ID: 1, Options: Options{MaxBytes: 45}},
		&QueueSet{ID: 1, Options: Options{DropOldest: true}},
		&QueueSet{ID: 1, Options: Options{DeadLetterRetentionSeconds: 46}},
	}
}

// format4Events has an event for everything that format 4 adds.
func format4Events() []Event {
	key := Key{Tenant: DefaultTenant, Space: "s", Name: "k"}
	return []Event{
		&RowSet{Row{Key: key, Version: 47, Expires: 48, Updated: 49, Encrypted: true, Value: `{"n":1}`}},
		&RowGone{key},
		&VersionsUsed{Last: 50},
		&SwitchesSet{Switches{NoKV: true, NoFiring: true}},
		&TimerSet{Timer{Key: key, Due: 51, Created: 52, Body: Address{2, 53}, RetryAt: 54, Attempts: 55, LastError: "e"}},
		&TimerGone{key},
		&MetadataSet{Partition: 2, Group: 3, Text: "m"},
		&CursorGone{Partition: 2, Group: 3},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{
			Nack: &Nack{Lease: queend.ID{1}, Items: 56, Results: []ResultRun{{Kind: 2, Count: 57}, {Count: 1}}},
		}}},
	}
}

func format5Events() []Event {
	return []Event{
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{
			Errors: &WorkerErrors{[]WorkerError{{58, 59, "card declined"}}}, Nack: &Nack{Lease: queend.ID{1}},
		}}},
		&QueueSet{ID: 1, Options: Options{RedeliveryJitterPercent: 60}},
		&ClockStepped{Step{At: 61, From: 62, To: -63, Down: Span{64, 65}}},
		&FloorSet{2, Floor{66, 67}},
		&TimerSet{Timer{Key: Key{Tenant: DefaultTenant, Space: "s", Name: "k"}, Due: 68, Named: true}},
		&QueueSet{ID: 1, Options: Options{SpreadPartitions: 69}},
		&FlowSet{FlowRef{1, "g"}, FlowPolicy{"/", 70, FlowRate{71, 72, 73}, KeyLimits{74, FlowRate{75, 76, 77}, 78}}},
		&FlowGone{FlowRef{1, "g"}},
		&FlowKeySet{FlowRef{1, "g"}, "k", FlowKey{KeyLimits{Lifted, FlowRate{79, 80, 81}, 82}, 83}},
		&OptionEndsSet{84, OptionEnds{85, &[MaxPriority]queend.Offset{86, 8: 87}}},
		&QueueSet{ID: 1, Options: Options{AckIndividually: true}},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{
			Marks:  &Marks{[]DoneRange{{88, 89}, {91, 91}}, []Received{{87, 92, 93, 0}, {90, 1, 94, 95}}},
			Errors: &WorkerErrors{[]WorkerError{{87, 87, "e"}}},
		}}},
		&QueueAnnotated{1, []Annotation{{"a", "96"}, {"b", ""}}},
		&QueueSet{ID: 1, Options: Options{OffloadAfterSeconds: 97}},
		&ObjectSet{ObjectInfo{objectBit | 98, queend.ID{99}, queend.ID{100}, 1, 101, 102, 103}},
		&ObjectRuns{objectBit | 98, []PartitionRun{{2, coldRun}}},
		&ObjectsPurged{2, 111},
		&ColdRunsSet{2, index.Runs{coldRun}},
		&ObjectGone{objectBit | 98},
		&GroupFiltered{3, exampleFilter},
	}
}

func format6Events() []Event {
	leased := JobState{
		Until: 112, Lease: queend.ID{113}, Claimed: 114, FirstAt: 115, Worker: Share("w"), Error: Share("e"), Size: 134,
		Deliveries: 116, Failures: 117, Losses: 118, Unacked: true, Received: true, Cumulative: true,
	}
	delayed := leased
	delayed.Until, delayed.Unacked, delayed.Received = 111, false, false
	return []Event{
		&QueueSet{ID: 1, Options: Options{Parallel: true}},
		&JobsSet{2, 3, 130, 119, []JobSpan{
			{120, 121, leased}, {122, 122, JobState{Done: true}}, {124, 124, delayed}, {125, 129, JobState{}},
		}},
		&JobsSet{2, 3, 130, 119, []JobSpan{{120, 121, JobState{Unacked: true, Individual: true}}}},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Inflight: &Inflight{
			Failures: &Failures{[]FailureCount{{131, 132}, {133, 1}}},
			Errors:   &WorkerErrors{[]WorkerError{{131, 131, "e"}}},
		}}},
		&QueueSet{ID: 1, Options: Options{PartitionIdleSeconds: 134}},
		&Counted{Totals{PushRequests: 1, PushMessages: 135}, true},
		&Counted{Totals{DeadLetters: 1}, true},
		&AnnotationSet{JobAnnotation{
			AnnotationKey{Progress, 1, Address{2, 136}, "", "g"}, 137, "t", queend.ID{138}, "40",
		}},
		&AnnotationGone{AnnotationKey{TimerCancellation, 1, Address{}, "k", "g"}},
	}
}

func format7Events() []Event {
	return []Event{
		&FirstOffsetSet{Partition: 2, First: 139},
		&EndsRecorded{Since: 151},
		&TimerSet{Timer{Key: Key{Space: "q", Name: "k"}, Due: 152, Named: true, Body: Address{2, 153}, JobHash: 154}},
		&CursorSet{Partition: 2, Cursor: Cursor{Group: 3, Committed: 157, Completed: OffsetRange{155, 156}}},
		&QueueSet{ID: 1, Name: "q", Options: Options{OnFailure: "failures"}},
		&ReadersSet{3, Readers{Unnamed: true, OthersUntil: 150}},
		&GroupRenamed{ID: 3, Name: "h"},
		&TimerSet{Timer{Key: Key{Space: "q", Name: "w"}, Due: 158, Body: Address{2, 159}, JobHash: 160, Wakes: true}},
		&RunSet{Run{
			RunKey: RunKey{Queue: "q", ID: queend.ID{161}}, QueueID: 1, Group: 3, At: Address{2, 162}, Home: "a/~",
			TxnID: "t", Journal: Journal{Address{4, 163}, 164, 165, 166, 167, 168},
			Written: 169, Generation: 170, Events: 171, Children: 172, ChildrenEnded: 173, WakeEvents: 174,
			WakeEnded: 175, Hurried: 176, Parent: Parent{"p", queend.ID{177}, 178, 179},
			Scheduled: true, Cancelled: true,
		}},
		&RunSet{Run{
			RunKey: RunKey{Queue: "q", ID: queend.ID{180}}, Home: DefaultPartition, TxnID: queend.ID{180}.String(),
			Reported: true,
		}},
		&RunSet{Run{
			RunKey: RunKey{Queue: "q", ID: queend.ID{181}}, Home: DefaultPartition, TxnID: queend.ID{182}.String(),
			Confidential: true, Unlinked: 183,
		}},
		&RunGone{RunKey{Queue: "q", ID: queend.ID{161}}},
	}
}

var coldRun = index.Run{File: objectBit | 98, First: 104, Last: 106, PayloadFrom: 105, Pos: 107, Size: 108, Bytes: 109, LastTime: 110}

func encodeEvent(ev Event) []byte {
	var e codec.Encoder
	ev.encode(&e)
	return e.Buf
}

func TestBytesOfAnEventNeverChange(t *testing.T) {
	var got strings.Builder
	for _, ev := range exampleEvents() {
		fmt.Fprintf(&got, "%s %s\n", EventName(ev), hex.EncodeToString(encodeEvent(ev)))
	}
	golden.Assert(t, got.String(), "events.golden")
}

func TestEveryKindOfEventHasAnExample(t *testing.T) {
	have := map[reflect.Type]bool{}
	for _, ev := range exampleEvents() {
		have[reflect.TypeOf(ev)] = true
	}
	for kind := byte(1); newEvent(kind) != nil; kind++ {
		if !have[reflect.TypeOf(newEvent(kind))] {
			t.Errorf("%T has no example", newEvent(kind))
		}
	}
}

func TestEventsDecodeToWhatWasEncoded(t *testing.T) {
	for _, ev := range exampleEvents() {
		raw := append(make([]byte, 8), encodeEvent(ev)...)
		events := 0
		_, err := DecodeRecord(raw, func(got Event) {
			events++
			if !reflect.DeepEqual(got, ev) {
				t.Errorf("%T decodes to %+v, not %+v", ev, got, ev)
			}
		})
		if err != nil || events != 1 {
			t.Errorf("%T: %d events, error %v", ev, events, err)
		}
	}
}

func TestCutRecordIsAnError(t *testing.T) {
	for _, ev := range exampleEvents() {
		raw := append(make([]byte, 8), encodeEvent(ev)...)
		for n := 9; n < len(raw); n++ {
			if _, err := DecodeRecord(raw[:n], func(Event) {}); err == nil {
				t.Errorf("%T cut to %d of %d bytes decodes", ev, n, len(raw))
			}
		}
	}
}

func TestOnlyAnEventOfTheLatestFormatNeedsTheUpgrade(t *testing.T) {
	older := slices.Concat(format1Events(), format2Events(), format4Events(), format5Events(), format6Events())
	for want, events := range map[bool][]Event{false: older, true: format7Events()} {
		for _, ev := range events {
			rec := NewRecord(0)
			rec.Add(ev)
			rec.Add(&QueueGone{ID: 1})
			assert.Equal(t, rec.NeedsUpgrade, want, "%+v", ev)
		}
	}
}

func TestAShippedRecordHasEveryEventButTheLocalOnes(t *testing.T) {
	whole, shipped := NewRecord(7), NewRecord(7)
	for _, ev := range exampleEvents() {
		switch whole.Add(ev); ev.(type) {
		case *FileNew, *FileRuns, *FileGone, *IDsGone, *SpoolDrained:
		default:
			shipped.Add(ev)
		}
		for _, rec := range []*Record{whole, shipped} {
			got, err := WithoutLocal(rec.Encoder.Buf)
			assert.NilError(t, err)
			assert.DeepEqual(t, got, shipped.Encoder.Buf)
		}
	}
	assert.Assert(t, shipped.Size() < whole.Size())
}

var exampleFilter, _ = where.Load( //nolint:errcheck // the tests fail on nil
	`[["data.kind","in",["paid",1.5]],["headers.shop","exists"]]`)

func TestAddingACursorToARecordAllocatesNothing(t *testing.T) {
	rec, cur := NewRecord(1), Cursor{Group: 1}
	rec.Encoder.Grow(20 * CursorBytes)
	assert.Equal(t, testing.AllocsPerRun(10, func() { rec.AddCursor(1, &cur) }), 0.0)
}
