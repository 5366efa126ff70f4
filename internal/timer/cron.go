package timer

import (
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"
	_ "time/tzdata" // for systems without a time zone database

	cron "github.com/netresearch/go-cron"

	"queend/internal/timer/crontab"
)

// recurrence yields the slots of a recurring timer. A slot is an instant that its cron expression
// matches in its time zone.
type recurrence struct{ spec *cron.SpecSchedule }

// parseRecurrence may read the time zone database, so the caller must not hold the state lock. An
// empty zone is UTC.
func parseRecurrence(expression, zone string) (*recurrence, error) {
	location, err := loadZone(zone)
	if err != nil {
		return nil, err
	}
	spec, err := crontab.Parse(expression)
	if err != nil {
		return nil, err
	}
	spec.Location = location
	return &recurrence{spec}, nil
}

// CheckCron returns the reason for which a new timer cannot have an expression, or nil.
func CheckCron(expression string, now time.Time) error {
	r, err := parseRecurrence(expression, "")
	if err != nil {
		return err
	}
	if _, ok := r.next(now.UnixMicro()); !ok {
		return errors.New("cron matches no date")
	}
	return crontab.Ambiguity(expression)
}

// CheckZone returns the reason for which a timer cannot have a time zone, or nil.
func CheckZone(name string) error {
	_, err := loadZone(name)
	return err
}

// zoneName admits one spelling of each zone, which bounds the size of zones.
var zoneName = regexp.MustCompile(`^[A-Z][\w+-]{0,31}(/[A-Z][\w+-]{0,31}){0,2}$`)

// zones caches a *time.Location by name, because loading one reads a file.
var zones sync.Map

func loadZone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	if location, ok := zones.Load(name); ok {
		return location.(*time.Location), nil
	}
	if name == "Local" || !zoneName.MatchString(name) { // Local may differ between the members of a cluster
		return nil, fmt.Errorf("timeZone %.100q is not a name such as Europe/Rome", name)
	}
	location, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("timeZone: %w", err)
	}
	zones.Store(name, location)
	return location, nil
}

// next returns the first slot after a time. ok is false if there is none.
func (r *recurrence) next(after int64) (slot int64, ok bool) {
	t := r.spec.Next(time.UnixMicro(after))
	if _, end, repeated := r.repetition(t); repeated {
		t = r.spec.Next(end.Add(-time.Second))
	}
	return t.UnixMicro(), !t.IsZero()
}

// has reports whether an instant is a slot. One that makes up for a gap in the time of day is found only
// from before that gap (T23).
func (r *recurrence) has(instant int64) bool {
	slot, _ := r.next(instant - 1)
	if change, _ := time.UnixMicro(instant).In(r.spec.Location).ZoneBounds(); slot != instant && !change.IsZero() {
		slot, _ = r.next(change.UnixMicro() - 1)
	}
	return slot == instant
}

// latest returns the last slot that is not after now. first is a slot that is not after now either.
func (r *recurrence) latest(first, now int64) int64 {
	t := r.spec.Prev(time.UnixMicro(now).Truncate(time.Second).Add(time.Second))
	if start, _, repeated := r.repetition(t); repeated {
		t = r.spec.Prev(start)
	}
	return max(first, t.UnixMicro())
}

// repetition reports whether t is in the interval that repeats the times of day before it, at the end
// of daylight saving time. An expression that names hours has no slots there, so that a daily timer
// fires once. One that matches every hour keeps its rhythm.
func (r *recurrence) repetition(t time.Time) (start, end time.Time, repeated bool) {
	const everyHour = 1<<24 - 1
	t = t.In(r.spec.Location)
	if start, _ = t.ZoneBounds(); start.IsZero() || r.spec.Hour&everyHour == everyHour {
		return start, end, false
	}
	_, before := start.Add(-time.Second).Zone()
	_, after := t.Zone()
	end = start.Add(time.Duration(before-after) * time.Second)
	return start, end, t.Before(end)
}
