package timer

import (
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func micros(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text+":00Z")
	assert.NilError(t, err)
	return at.UnixMicro()
}

// In 2027 the clocks of Rome go from 02:00 to 03:00 on March 28, and from 03:00 to 02:00 on October
// 31. Both changes are at 01:00 UTC.
func TestSlotsFollowTheWallClock(t *testing.T) {
	f := func(expression, zone, after, slots string) {
		t.Helper()
		r, err := parseRecurrence(expression, zone)
		assert.NilError(t, err)
		at, first := micros(t, after), micros(t, strings.Fields(slots)[0])
		for text := range strings.FieldsSeq(slots) {
			slot, ok := r.next(at)
			assert.Assert(t, ok)
			assert.Equal(t, time.UnixMicro(slot).UTC().Format("2006-01-02T15:04"), text)
			assert.Equal(t, r.latest(first, slot), slot)
			if slot != first {
				assert.Equal(t, r.latest(first, slot-1), at)
			}
			at = slot
		}
	}
	f("@daily", "", "2027-01-01T00:00", "2027-01-02T00:00 2027-01-03T00:00")
	f("0 9 * * *", "Europe/Rome", "2027-03-27T00:00", "2027-03-27T08:00 2027-03-28T07:00")
	f("30 2 * * *", "Europe/Rome", "2027-03-27T00:00", "2027-03-27T01:30 2027-03-28T01:30 2027-03-29T00:30")
	f("30 2 * * *", "Europe/Rome", "2027-10-30T00:00", "2027-10-30T00:30 2027-10-31T00:30 2027-11-01T01:30")
	f("0,30 2,3 * * *", "Europe/Rome", "2027-10-30T23:00", "2027-10-31T00:00 2027-10-31T00:30 2027-10-31T02:00")
	f("30 * * * *", "Europe/Rome", "2027-10-31T00:00", "2027-10-31T00:30 2027-10-31T01:30 2027-10-31T02:30")
	f("30 * * * *", "Europe/Rome", "2027-03-28T00:00", "2027-03-28T00:30 2027-03-28T01:30 2027-03-28T02:30")
	f("0 0 13 * FRI", "UTC", "2027-01-07T00:00", "2027-01-08T00:00 2027-01-13T00:00 2027-01-15T00:00")
	f("0 0 29 2 *", "", "2096-03-01T00:00", "2104-02-29T00:00")
}

func TestInvalidRecurrenceNamesItsCause(t *testing.T) {
	f := func(expression, zone, want string) {
		t.Helper()
		_, err := parseRecurrence(expression, zone)
		assert.ErrorContains(t, err, want)
	}
	f("* * *", "", "cron is invalid")
	f("61 * * * *", "", "cron is invalid")
	f("@every 5s", "", "not an interval")
	f("TZ=UTC * * * * *", "", "use timeZone")
	f("@daily", "Local", "is not a name")
	f("@daily", "Europe//Rome", "is not a name")
	f("@daily", "Europe/Atlantis", "unknown time zone")
}

func FuzzRecurrence(f *testing.F) {
	f.Add("*/5 2 * * 1-5", "Europe/Rome", uint32(1_824_940_000))
	f.Add("1 2 3 4 5 *", "Australia/Lord_Howe", uint32(1_800_000_000))
	f.Fuzz(func(t *testing.T, expression, zone string, seconds uint32) {
		r, err := parseRecurrence(expression, zone)
		if err != nil {
			return
		}
		now := int64(seconds) * 1e6
		if slot, ok := r.next(now); ok {
			assert.Assert(t, slot > now)
			assert.Equal(t, r.latest(slot, slot), slot)
		}
	})
}
