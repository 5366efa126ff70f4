package consume

import (
	"testing"
	"time"
)

func TestOrdinarySpellingsOfATimeMeanTheSameInstant(t *testing.T) {
	want := time.Date(2026, 1, 31, 9, 30, 0, 0, time.UTC).UnixMicro()
	for _, text := range []string{
		"2026-01-31T09:30:00Z", "2026-01-31t09:30:00z", "2026-01-31T09:30Z", " 2026-01-31T09:30:00.000Z\r\n",
		"2026-01-31T11:30:00+02:00", "2026-01-31T11:30:00+0200", "2026-01-31T11:30:00+02", "2026-01-31T04:00:00-05:30",
		"2026-01-31T11:30:00 02:00", "2026-01-31 11:30:00 02", "2026-01-31 11:30:00  0200", // + in a query string
		"2026-01-31 09:30:00+00", "2026-01-31 09:30:00 UTC", "2026-01-31 10:30:00 +0100 CET", "2026-01-31T09:30:00,0Z",
		"2026-01-31T10:30+01:00[Europe/Rome]", "20260131T093000Z", "2026-01-31T9:30:00Z",
		"Sat, 31 Jan 2026 09:30:00 GMT", "Sat, 31 Jan 2026 10:30:00 +0100", "1769851800", "1769851800000",
	} {
		if got, ok := ParseTime(text); !ok || got != want {
			t.Errorf("%q: %d, %v, want %d", text, got, ok, want)
		}
	}
}

func TestATimeThatCouldMeanSeveralInstantsIsRefused(t *testing.T) {
	for _, text := range []string{
		"", "yesterday", "2026-01-31T09:30:00", "2026-01-31 09:30", "01/02/2026", "20260131", "2026", "0", "-1769851800",
		"1769851800000000", "2026-02-30T00:00:00Z", "2026-01-31T25:00:00Z", "2026-01-31 09:30:00 CET", "2026-01-31 09:30:00 10 PM",
	} {
		if got, ok := ParseTime(text); ok {
			t.Errorf("%q was read as %v", text, time.UnixMicro(got).UTC())
		}
	}
}

// FuzzParseTime checks that RFC 3339 means what the standard library says, and that
// every accepted time survives being printed and read again.
func FuzzParseTime(f *testing.F) {
	for _, seed := range []string{"2026-01-31T09:30:00.5+02:00", "2026-01-31 09:30 02", "1769851800", "Sat, 31 Jan 2026 09:30:00 GMT"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := ParseTime(text)
		if want, err := time.Parse(time.RFC3339, text); err == nil && (!ok || got != want.UnixMicro()) {
			t.Fatalf("%q: %d, %v, want %v", text, got, ok, want)
		}
		if at := time.UnixMicro(got).UTC(); ok && at.Year() >= 0 && at.Year() <= 9999 {
			if again, ok := ParseTime(at.Format(time.RFC3339Nano)); !ok || again != got {
				t.Fatalf("%q is %d, and %d when it is read again", text, got, again)
			}
		}
	})
}
