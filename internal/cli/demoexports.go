package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"queend/client"
)

// The shop's staff export reports, which are long jobs that report their progress and return a result. Exports
// overlap, so that one is always running.
const (
	exportSteps    = 50
	exportStep     = 1200 * time.Millisecond
	exportInterval = 40 * time.Second
)

var (
	exporter = client.ConsumeOptions{
		Queue: "exports", Group: "exporter", Mode: "all", Worker: "exporter-1", Concurrency: 4,
	}
	reports = []string{"orders", "customers", "invoices"}
)

// export is the payload of a job.
type export struct {
	Report string `json:"report"`
	Format string `json:"format"`
	Rows   int    `json:"rows"`
}

func (e export) progress(percent int) any {
	message := fmt.Sprintf("%d of %d rows written", e.Rows*percent/100, e.Rows)
	return json.RawMessage(fmt.Sprintf(`{"percent":%d,"message":%q}`, percent, message))
}

func (e export) result(id string) any {
	return map[string]any{"url": "https://files.example.com/" + id + ".csv", "rows": e.Rows}
}

func openExports(ctx context.Context, s *shop) error {
	options := map[string]any{"maxRunSeconds": 600, "retentionEnabled": true, "retentionSeconds": 4 * 3600}
	_, err := s.client.Configure(ctx, client.QueueConfig{Queue: exporter.Queue, Preset: "jobs", Options: options})
	return err
}

func (s *shop) requestExport(ctx context.Context) (client.JobRef, export, error) {
	s.exports++
	job := client.JobRef{Queue: exporter.Queue, ID: fmt.Sprint("export-", s.exports)}
	e := export{Report: reports[s.exports%len(reports)], Format: "csv", Rows: 40_000 + 2500*(s.exports%9)}
	payload, err := json.Marshal(e)
	if err == nil {
		err = s.push(ctx, []client.Item{{Queue: job.Queue, TransactionID: job.ID, Payload: payload}})
	}
	return job, e, err
}

func (s *shop) requestExportIfDue(ctx context.Context) error {
	if s.now.Before(s.nextExport) {
		return nil
	}
	s.nextExport = s.now.Add(exportInterval)
	_, _, err := s.requestExport(ctx)
	return err
}

// completeExport and cancelExport play a whole export in one step of the past.
func completeExport(ctx context.Context, s *shop) error { return s.playExport(ctx, 100) }
func cancelExport(ctx context.Context, s *shop) error   { return s.playExport(ctx, 36) }

// playExport runs an export up to a percentage, and cancels it there unless it is complete.
func (s *shop) playExport(ctx context.Context, percent int) error {
	job, e, err := s.requestExport(ctx)
	if err != nil {
		return err
	}
	pop := client.Pop{Queue: exporter.Queue, Group: exporter.Group, Mode: exporter.Mode, Worker: exporter.Worker}
	messages, err := s.client.Pop(ctx, pop)
	if len(messages) == 0 {
		return err
	}
	ack := messages[0].Ack(exporter.Group, client.AckCompleted)
	if _, err := s.client.SetJobProgress(ctx, job, ack.LeaseID, e.progress(percent)); err != nil {
		return err
	}
	if percent < 100 {
		ack.Status = client.AckRetry
		_, err = s.client.CancelJob(ctx, job)
	} else {
		var result []byte
		result, err = json.Marshal(e.result(job.ID))
		ack.Result = client.JSONText(result)
	}
	_, failed := s.client.Ack(ctx, ack)
	return errors.Join(err, failed)
}

// runExporter is the worker of the live exports, until ctx ends.
func runExporter(ctx context.Context, c *client.Client, step time.Duration, log *slog.Logger) {
	options := exporter
	options.OnError = func(err error) { log.Debug("an export has failed", "error", err) } // the user may cause that
	err := c.Consume(ctx, options, func(ctx context.Context, m client.Message) error {
		var e export
		if json.Unmarshal(m.Data, &e) != nil || e.Rows <= 0 { // the user has pushed it
			e.Rows = 10_000
		}
		for done := range exportSteps {
			if err := client.SetProgress(ctx, e.progress(100*done/exportSteps)); err != nil {
				return err
			}
			select {
			case <-time.After(step):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return errors.Join(client.SetProgress(ctx, e.progress(100)), client.SetResult(ctx, e.result(m.TransactionID)))
	})
	if err != nil {
		log.Warn("the worker of the exports has stopped", "error", err)
	}
}
