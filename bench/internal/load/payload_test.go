package load

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"testing"
)

func TestPayloadComesBackOrIsFoundOut(t *testing.T) {
	for _, s := range []Slot{{}, {7, 1}, {99999999, 4294967295}} {
		text := NewPayload(s, 123456789)
		if len(text) != PayloadBytes || !json.Valid(text) {
			t.Fatalf("%d bytes: %s", len(text), text)
		}
		got, at, err := NewPayloadReader(Shape{}).Read(text)
		if err != nil || got != s || at != 123456789 {
			t.Fatalf("%+v became %+v, %d, %v", s, got, at, err)
		}
		for i := range text {
			spoilt := bytes.Clone(text)
			spoilt[i] ^= 1
			if i >= atHole && i < atHole+atDigits {
				continue // the instant is what it says it is
			}
			if _, _, err := NewPayloadReader(Shape{}).Read(spoilt); !errors.Is(err, errPayload) {
				t.Fatalf("byte %d: %v\n%s", i, err, spoilt)
			}
		}
	}
	if _, _, err := NewPayloadReader(Shape{}).Read(PayloadText[1:]); !errors.Is(err, errPayload) {
		t.Errorf("a short one: %v", err)
	}
}

func TestIDsAreOfTheirVersionAndDiffer(t *testing.T) {
	for version, k := range map[string]IDs{"7": {}, "7 ": {FixedMS: 1700000000000}, "4": {Random: true}} {
		want := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-` + version[:1] + `[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
		seen := map[string]bool{}
		for partition := range uint32(10) {
			for seq := range uint32(1000) {
				var id [36]byte
				k.Put(id[:], Slot{partition, seq}, 1700000000000)
				if !want.Match(id[:]) || seen[string(id[:])] {
					t.Fatalf("version %s: %s", version, id)
				}
				seen[string(id[:])] = true
				var again [36]byte
				k.Put(again[:], Slot{partition, seq}, 1800000000000)
				if (k.Random || k.FixedMS != 0) != (again == id) {
					t.Fatalf("version %s: %s and then %s", version, id, again)
				}
			}
		}
	}
}

func TestCheckerFindsGapsDuplicatesAndDisorder(t *testing.T) {
	for name, c := range map[string]struct {
		seqs               []uint32
		ordered, unordered bool // it is all right
	}{
		"whole":     {[]uint32{0, 1, 2, 3}, true, true},
		"gap":       {[]uint32{0, 1, 3}, false, false},
		"duplicate": {[]uint32{0, 1, 1, 2, 3}, false, false},
		"disorder":  {[]uint32{0, 2, 1, 3}, false, true},
		"short":     {[]uint32{0, 1, 2}, false, false},
		"long":      {[]uint32{0, 1, 2, 3, 4}, false, false},
		"far":       {[]uint32{0, 1, 2, 3, 200}, false, false},
	} {
		for _, ordered := range []bool{true, false} {
			checker := NewChecker(2, ordered)
			var err error
			for _, seq := range c.seqs {
				if err == nil {
					err = checker.Take(Slot{1, seq})
				}
			}
			if err == nil {
				err = checker.Complete([]uint32{0, 4})
			}
			want := c.unordered
			if ordered {
				want = c.ordered
			}
			if (err == nil) != want {
				t.Errorf("%s, ordered %v: %v", name, ordered, err)
			}
		}
	}
	if err := NewChecker(1, true).Take(Slot{Partition: 1}); err == nil {
		t.Error("a lane that is not there was taken")
	}
}

func TestPayloadsOfOtherSizesAreCheckedToTheirEnd(t *testing.T) {
	for _, size := range []int{MinPayloadBytes, 230, PayloadBytes + 1, 64 << 10, MaxPayloadBytes} {
		shape, slot := Shape{Payload: size}, Slot{3, 7}
		text, reader := shape.PayloadTemplate(), NewPayloadReader(shape)
		FillPayload(text, slot, 42)
		if got, at, err := reader.Read(text); len(text) != size || !json.Valid(text) || got != slot || at != 42 || err != nil {
			t.Errorf("%d bytes: %v at %d, %v: %.300s", size, got, at, err, text)
		}
		text[size-3] ^= 1
		if _, _, err := reader.Read(text); !errors.Is(err, errPayload) {
			t.Errorf("%d bytes with a changed end: %v", size, err)
		}
	}
}
