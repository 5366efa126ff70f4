package scenario

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

const groupOfBacklog = "/api/v1/consumer-groups/workers/queues/backlog"

// operatorRequests are the commands and the console's requests whose cost could grow with the jobs or the queues.
var operatorRequests = []string{
	"queend health",
	"queend queues",
	"queend queue show backlog",
	"queend groups",
	"queend group show workers",
	"queend why backlog",
	"queend leases",
	"queend workers",
	"queend peek backlog",
	"queend job list backlog",
	"queend job list backlog -state waiting",
	"queend job show backlog last",
	"queend job find last",
	"queend dlq list backlog",
	"queend timer list",
	"queend audit",
	"GET /health",
	"GET /metrics",
	"GET /api/v1/backlog?limit=50",
	"GET /api/v1/backlog?limit=50&sort=deadLetters",
	"GET /api/v1/backlog?limit=6&contains=other-7",
	"GET /api/v1/backlog?queue=backlog",
	"GET /api/v1/backlog/history",
	"GET /api/v1/resources/queues/backlog?limit=1",
	"GET /api/v1/resources/queues/backlog/partitions?limit=50",
	"GET /api/v1/resources/timers",
	"GET /api/v1/jobs/backlog?counts=true",
	"GET /api/v1/jobs/backlog?statistics=true",
	"GET /api/v1/jobs/backlog?state=waiting&limit=50",
	"GET /api/v1/jobs?id=last",
	"GET /api/v1/messages?queue=backlog&from=1970-01-02&limit=50",
	"GET /api/v1/dlq?queue=backlog&limit=50",
	"GET /api/v1/analytics/dlq-signatures?queue=backlog",
	"GET /api/v1/workers?queue=backlog&consumerGroup=workers",
	"GET " + groupOfBacklog + "/partitions?limit=10",
	"GET " + groupOfBacklog + "/diagnosis",
}

// runOperator times each of operatorRequests once in a round, on a broker that is otherwise idle.
func runOperator(ctx context.Context, r *runner, f *scenarioFile) (results []report.Result, err error) {
	for _, e := range f.Entries {
		r.say("filling %s", e.name())
		found, err := r.timeRequests(ctx, f, e)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.name(), err)
		}
		results = append(results, found...)
	}
	return results, nil
}

func (r *runner) timeRequests(ctx context.Context, f *scenarioFile, e rowEntry) (results []report.Result, err error) {
	b, found, err := r.setUp(ctx, f, e)
	if err != nil || b == nil {
		return []report.Result{found}, err
	}
	s := &contender{Fixture: b, Result: found}
	defer s.release()
	broker, ok := b.System.(*peers.Queend)
	if !ok {
		return nil, fmt.Errorf("%s has no commands", e.System)
	}
	if err := broker.FillForOperator(ctx); err != nil {
		return nil, err
	}
	if _, err := s.Server().WaitIdle(); err != nil {
		return nil, err
	}
	c := &client.Caller{Target: s.Server().Target}
	defer c.Close()
	for _, request := range operatorRequests {
		r.say("%s: %s", e.name(), request)
		one := found
		one.Call, one.Checked = report.Call{Name: request, Callers: 1}, int64(f.Rounds)
		for range f.Rounds {
			took, err := r.timeRequest(ctx, c, request)
			if err != nil {
				return nil, err
			}
			one.Rounds = append(one.Rounds, load.Metrics{report.RequestMS: load.Round4(took.Seconds() * 1000)})
		}
		one.Median = load.Medians(one.Rounds)
		results = append(results, one)
	}
	_, err = r.finishAll(ctx, f, []*contender{s})
	return results, err
}

func (r *runner) timeRequest(ctx context.Context, c *client.Caller, request string) (time.Duration, error) {
	if path, isGet := strings.CutPrefix(request, "GET "); isGet {
		return timeGet(ctx, c, path)
	}
	addr, err := c.Target.Wait(ctx)
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, r.Factory.Binary, strings.Fields(request)[1:]...)
	cmd.Env = []string{"QUEEND_URL=http://" + addr}
	began := time.Now()
	out, err := cmd.CombinedOutput()
	const nothingToShow = 6
	if err != nil && cmd.ProcessState.ExitCode() != nothingToShow {
		return 0, fmt.Errorf("%s: %w: %.300s", request, err, out)
	}
	return time.Since(began), nil
}
