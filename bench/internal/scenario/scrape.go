package scenario

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

// samples are the values of a broker's Prometheus metrics, by name and labels.
type samples map[string]float64

func scrapeAll(ctx context.Context, b *load.Fixture) (samples, error) {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	_, page, err := c.Call(ctx, "GET", "/metrics/prometheus", nil)
	if err != nil {
		return nil, err
	}
	all := samples{}
	for line := range strings.Lines(string(page)) {
		if at := strings.LastIndexByte(line, ' '); at > 0 && line[0] != '#' {
			if all[line[:at]], err = strconv.ParseFloat(strings.TrimSpace(line[at:]), 64); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

func (s samples) value(series string) (float64, error) {
	value, found := s[series]
	if !found {
		return 0, fmt.Errorf("the metrics have no %s", series)
	}
	return value, nil
}

// jobTimesSince returns the seconds that each background job has worked or locked since an earlier scrape.
func (s samples) jobTimesSince(earlier samples, activity string) load.Metrics {
	times := load.Metrics{}
	for series, value := range s {
		if job, found := strings.CutPrefix(series, "queend_job_"+activity+`_seconds_total{operation="`); found {
			times[strings.TrimSuffix(job, `"}`)] = load.Round4(value - earlier[series])
		}
	}
	return times
}
