package transfer

import (
	"slices"
	"testing"
)

func TestSpansSayWhereMessagesAre(t *testing.T) {
	var s spans
	// Offsets start at 10. Message 13 was not stored, and 15 is a duplicate of 11.
	for _, x := range [][2]int64{{10, 0}, {11, 1}, {12, 2}, {14, 3}, {15, 1}, {16, 4}, {17, 9}} {
		s = append(s, span{x[0], x[1], 1}).mergeLast()
	}
	for source, want := range map[int64]spans{
		10: nil, 11: {{10, 0, 1}}, 14: {{10, 0, 3}}, 16: {{10, 0, 3}, {14, 3, 1}}, 99: s,
	} {
		if got := s.before(source); !slices.Equal(got, want) {
			t.Errorf("before %d are %v, want %v", source, got, want)
		}
	}
	for source, want := range map[int64]int64{9: -1, 10: 0, 12: 2, 13: -1, 14: 3, 15: -1, 17: 9, 18: -1} {
		got := s.translate(source)
		if got == nil && want >= 0 || got != nil && *got != want {
			t.Errorf("%d is at %v, want %d", source, got, want)
		}
	}
}
