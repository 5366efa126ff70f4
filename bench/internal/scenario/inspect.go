package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
)

// The pushes that run while an operator looks at the broker, and for how long each route is asked.
const (
	inspectPushRate = 1000
	inspectTime     = 2 * time.Second
)

// inspectMany measures the routes that explain a backlog, and the latency of single pushes without
// and with them. A new group has a backlog on every partition, so no further messages are needed.
func (r *runner) inspectMany(ctx context.Context, s *contender, held load.Metrics) error {
	broker, ok := s.Fixture.System.(*peers.Queend)
	if !ok {
		return errors.New("only queend explains its backlog")
	}
	r.say("inspecting a backlog on every partition")
	c := &client.Caller{Target: s.Server().Target}
	defer c.Close()
	if _, err := timeGet(ctx, c, "/api/v1/pop/queue/"+broker.Queue()+"?consumerGroup=behind&subscriptionMode=all&autoAck=true"); err != nil {
		return err
	}
	feeders, err := s.Connect(ctx, load.Flow{Batch: 1, Spread: 1, Connections: s.Fixture.Shape.Connections, Partitions: s.Fixture.Shape.Traffic})
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	pace := load.Pace{Time: inspectTime, Rate: inspectPushRate}
	if r.quick {
		pace.Time /= 10
	}
	// The first run lasts until the broker has offered every partition to the new group.
	for range 2 {
		pushed, err := s.MeasurePush(ctx, feeders, pace)
		if err != nil {
			return err
		}
		held["alone_push_p99_us"] = pushed["push_p99_us"]
	}
	group := "/api/v1/consumer-groups/behind/queues/" + broker.Queue()
	for _, route := range []struct{ name, path string }{
		{"page", group + "/partitions"}, {"diagnosis", group + "/diagnosis"}, {"scrape", "/metrics/prometheus"},
	} {
		var millis []float64
		asked := make(chan error, 1)
		go func() {
			var err error
			millis, err = repeatGet(ctx, c, route.path, pace.Time)
			asked <- err
		}()
		pushed, err := s.MeasurePush(ctx, feeders, pace)
		if err := errors.Join(err, <-asked); err != nil {
			return err
		}
		held[route.name+"_ms"] = load.Round4(load.Median(millis))
		held[route.name+"_push_p99_us"] = pushed["push_p99_us"]
	}
	if err := awaitGauge(ctx, c); err != nil {
		return err
	}
	_, err = s.MeasureDrain(ctx, s.how)
	return err
}

// awaitGauge checks that the scrapes come to show the backlog. The broker measures so large a queue
// in the background, and a scrape that never showed it would be fast for the wrong reason.
func awaitGauge(ctx context.Context, c *client.Caller) error {
	for range 100 {
		_, page, err := c.Call(ctx, "GET", "/metrics/prometheus", nil)
		if err != nil || bytes.Contains(page, []byte(`queen_group_lag_messages{group="behind"`)) {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errors.New("the metrics do not show the backlog")
}

// repeatGet sends a request ten times a second, or as often as it can, for the time d. It returns
// how many milliseconds each took.
func repeatGet(ctx context.Context, c *client.Caller, path string, d time.Duration) (millis []float64, err error) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		took, err := timeGet(ctx, c, path)
		if err != nil {
			return nil, err
		}
		millis = append(millis, took.Seconds()*1000)
		time.Sleep(100*time.Millisecond - took)
	}
	return millis, nil
}

func timeGet(ctx context.Context, c *client.Caller, path string) (time.Duration, error) {
	began := time.Now()
	status, body, err := c.Call(ctx, "GET", path, nil)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("GET %s: status %d: %.300s", path, status, body)
	}
	return time.Since(began), err
}
