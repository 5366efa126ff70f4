package command

import (
	"testing"
	"time"
)

func TestTimesMayBeRelative(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"1h": "2026-03-10T11:00:00Z", "-1h": "2026-03-10T11:00:00Z", "90s ago": "2026-03-10T11:58:30Z", "0s": "2026-03-10T12:00:00Z",
		"10 minutes ago": "2026-03-10T11:50:00Z", "1 day ago": "2026-03-09T12:00:00Z", "1.5 hours ago": "2026-03-10T10:30:00Z",
		"2d": "2026-03-08T12:00:00Z", "1.5d": "2026-03-09T00:00:00Z", "1d12h30m": "2026-03-08T23:30:00Z",
		"2026-01-31": "2026-01-31T00:00:00Z", "2026-01-31T11:30:00+02:00": "2026-01-31T09:30:00Z", "1769851800": "2026-01-31T09:30:00Z",
	} {
		if got, err := ParseTime(text, now); err != nil || FormatTime(got) != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "60", "+1h", "--1h", "1d-1h", "1d0", "d", "1M", "1 month ago", "10 minutes", "1w", "1,5h", "200000d", "2026-01-31 09:30"} {
		if got, err := ParseTime(text, now); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func FuzzParseSpan(f *testing.F) {
	for _, seed := range []string{"1h", "1.5d3m", "106751d23h47m16s", "106751d24h"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		span, err := ParseSpan(text)
		if err != nil {
			return
		}
		if standard, err := time.ParseDuration(text); span < 0 || err == nil && standard != span {
			t.Errorf("%q: %v", text, span)
		}
	})
}
