package consume

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"queend/internal/state"
)

// isoTime matches ISO 8601 and the spellings that common tools derive from it. The
// groups are year, month, day, hour, minute, second, fraction, and the sign, hours and
// minutes of the zone. The sign may be a space, which is what an unescaped + becomes in a
// query string. A zone name may follow the offset, as Go and Java print it.
var isoTime = regexp.MustCompile(`^(\d{4})-?(\d\d)-?(\d\d)[Tt ](\d\d):?(\d\d)(?::?(\d\d)([.,]\d+)?)?` +
	`(?: ?(?:[Zz]|UTC|GMT)|(?: ?([+-])| {1,2})(\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)(?:\[[\w/+-]+\])?$`)

// ParseTime reads an instant as microseconds since 1970. Every route uses it. It accepts
//
//   - a date and time with a zone: 2026-01-31T09:30:00.5+02:00, 2026-01-31 09:30Z,
//     20260131T093000+0200, Sat, 31 Jan 2026 09:30:00 GMT;
//   - a date alone, which is midnight UTC;
//   - a Unix time of 10 digits (seconds) or 13 digits (milliseconds).
//
// A time without a zone, and a number of any other length, could mean several instants,
// so ok is false for them.
func ParseTime(s string) (micros int64, ok bool) {
	s = strings.TrimSpace(s)
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		switch len(s) {
		case 10:
			return int64(n) * state.Second, true
		case 13:
			return int64(n) * state.Millisecond, true
		}
		return 0, false
	}
	if m := isoTime.FindStringSubmatch(s); m != nil {
		s = m[1] + "-" + m[2] + "-" + m[3] + "T" + m[4] + ":" + m[5] + ":" + cmp.Or(m[6], "00") + m[7] +
			cmp.Or(m[8], "+") + cmp.Or(m[9], "00") + ":" + cmp.Or(m[10], "00")
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, s); err == nil {
			return t.UnixMicro(), true
		}
	}
	return 0, false
}

// timeLayouts are tried in order. time.Parse also accepts fractional seconds, and a one-digit
// hour, which isoTime does not match.
var timeLayouts = []string{
	time.RFC3339, time.DateOnly, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00",
	"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 -0700",
}
