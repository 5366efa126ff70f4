package adminapi

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// BucketTime is the start of a bucket in microseconds since 1970. It marshals as whole seconds.
type BucketTime int64

// MarshalJSON writes seconds in UTC.
func (at BucketTime) MarshalJSON() ([]byte, error) {
	return time.UnixMicro(int64(at)).UTC().AppendFormat(nil, `"2006-01-02T15:04:05Z"`), nil
}

// timeRange is the period that a report covers.
type timeRange struct {
	From wire.Instant `json:"from"`
	To   wire.Instant `json:"to"`
}

// window is the period of a report and the width of its buckets (docs/rules/rules.md, S9).
//
// A report converts all its times with the present offset of the clock, so that a step of the system
// clock leaves neither a gap nor an overlap in its series.
type window struct {
	now, from, to int64 // in steady time
	offset        int64 // wall time minus steady time
	minutes       int64
}

// windowParams select the period and the queues of a report.
const windowParams httpx.Params = "from:time to:time queue namespace task"

// widths gives the bucket width for windows up to each length.
var widths = []struct{ window, minutes int64 }{
	{state.Hour, 1}, {6 * state.Hour, 5}, {state.Day, 15}, {7 * state.Day, 60}, {math.MaxInt64, 360},
}

// readWindow reads the parameters from and to. span is the default length of the window.
func readWindow(r *httpx.Request, span int64) window {
	w := window{now: r.Clock().Now()}
	w.offset = r.Clock().Wall(w.now) - w.now
	to := r.Query.Time("to", w.now+w.offset)
	w.from, w.to = r.Query.Time("from", to-span)-w.offset, to-w.offset
	for _, one := range widths {
		if w.to-w.from <= one.window {
			w.minutes = one.minutes
			break
		}
	}
	return w
}

func (w *window) timeRange() timeRange {
	return timeRange{wire.Instant(w.from + w.offset), wire.Instant(w.to + w.offset)}
}

// bucketAt returns the minute of wall time that is nearest to the steady start of a bucket.
func (w *window) bucketAt(start int64) BucketTime {
	return BucketTime(start + wholeMinutes(w.offset))
}

func wholeMinutes(micros int64) int64 {
	return int64(math.Round(float64(micros)/float64(state.Minute))) * state.Minute
}

func wallNow(r *httpx.Request) wire.Instant { return httpx.InstantOf(r.Clock(), r.Clock().Now()) }

func (w *window) step() int64 { return w.minutes * state.Minute }

// perSecond is the mean rate of a count in one bucket.
func (w *window) perSecond(count int64) wire.Rounded {
	return wire.Rounded(float64(count) / float64(w.minutes*60))
}

// start is the beginning of the first bucket.
func (w *window) start() int64 { return w.from - w.from%w.step() }

// trafficQuery returns the query for the selected queues in the buckets of w.
func trafficQuery(r *httpx.Request, w *window) inspect.TrafficQuery {
	c := r.QueueQuery()
	return inspect.TrafficQuery{Tenant: c.Tenant, Queue: c.Queue, Namespace: c.Namespace, Task: c.Task, From: w.start(), To: w.to, Step: w.step()}
}

// scanTraffic checks the parameters and calls visit with the traffic of each selected queue.
func scanTraffic(ctx context.Context, r *httpx.Request, w *window, visit func(*inspect.QueueSeries)) error {
	filter := trafficQuery(r, w)
	if err := r.Query.Err(); err != nil {
		return err
	}
	err := r.Broker.Telemetry.ScanTraffic(ctx, filter, func(q *inspect.QueueSeries) error {
		visit(q)
		return nil
	})
	if err != nil {
		r.Refuse(err, "history") // whichever report has asked for it
		return httpx.ErrResponded
	}
	return nil
}

// queueTotal is a queue with its traffic in a whole window.
type queueTotal struct {
	inspect.QueueStats
	total traffic.Traffic
}

// readTraffic sums the result of scanTraffic both by queue and by bucket, oldest bucket first.
func readTraffic(ctx context.Context, r *httpx.Request, w *window) ([]queueTotal, []traffic.TrafficPoint, error) {
	var queues []queueTotal
	sum := buckets{}
	err := scanTraffic(ctx, r, w, func(q *inspect.QueueSeries) {
		queues = append(queues, queueTotal{q.QueueStats, totalOf(q.Points)})
		sum.add(q.Points)
	})
	return queues, sum.points(), err
}

// buckets sums the traffic of several queues, keyed by the start of the bucket.
type buckets map[int64]*traffic.Traffic

func (b buckets) add(points []traffic.TrafficPoint) {
	for i := range points {
		p := &points[i]
		if b[p.At] == nil {
			b[p.At] = &traffic.Traffic{}
		}
		b[p.At].Add(&p.Traffic)
	}
}

func (b buckets) points() (points []traffic.TrafficPoint) {
	for _, at := range slices.Sorted(maps.Keys(b)) {
		points = append(points, traffic.TrafficPoint{At: at, Traffic: *b[at]})
	}
	return points
}

func totalOf(points []traffic.TrafficPoint) (t traffic.Traffic) {
	for i := range points {
		t.Add(&points[i].Traffic)
	}
	return t
}

func lagsOf(t *traffic.Traffic) wire.Lags {
	if t.LagCount == 0 {
		return wire.Lags{}
	}
	mean, highest := wire.Rounded(float64(t.LagTotal)/float64(t.LagCount)/1000), wire.Rounded(float64(t.LagMax)/1000)
	return wire.Lags{Avg: &mean, Max: &highest}
}

// backlogOf returns the last backlog that was sampled in a bucket, or nil.
func backlogOf(p *traffic.TrafficPoint) *int64 {
	if messages, sampled := p.Backlog(); sampled {
		return &messages
	}
	return nil
}

// consumed counts the messages that were acknowledged, explicitly or on delivery.
func consumed(t *traffic.Traffic) int64 { return t.AckSuccess + t.AutoAcked }

// ackMessages counts ack items, whether they succeeded or not.
func ackMessages(t *traffic.Traffic) int64 { return t.AckSuccess + t.AckFailed }

// popRequests counts pops, including empty ones.
func popRequests(t *traffic.Traffic) int64 { return t.PopRequests + t.PopEmpty }

// ratio returns a/b, or nil if b is 0.
func ratio(a, b int64) *wire.Rounded {
	if b == 0 {
		return nil
	}
	return new(wire.Rounded(float64(a) / float64(b)))
}

// processIn returns the CPU and memory use of the process in the buckets of a window.
func processIn(s *httpx.Server, w *window) []metrics.ProcessPoint {
	now := s.Now()
	return s.Process.Between(now, wholeMinutes(w.now-now), w.start(), w.to, w.step())
}
