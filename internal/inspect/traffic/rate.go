package traffic

import "queend/internal/state"

// Tally counts messages since the process started, and remembers how many of them came in the
// current and the previous minute.
type Tally struct {
	Total         int64
	minute        int64
	count, before int64
}

// Add counts n messages.
func (t *Tally) Add(now, n int64) {
	switch minute := now / state.Minute; {
	case minute == t.minute+1:
		t.minute, t.count, t.before = minute, 0, t.count
	case minute > t.minute:
		t.minute, t.count, t.before = minute, 0, 0
	}
	t.Total += n
	t.count += n
}

// PerSecond returns the mean rate since the previous minute began, or since counting began if that
// was later. It assumes at least a second, so that a first message does not make a huge rate.
func (t Tally) PerSecond(now, began int64) float64 {
	t.Add(now, 0)
	from := max(now-now%state.Minute-state.Minute, began)
	return float64(t.count+t.before) / state.Seconds(max(now-from, state.Second))
}
