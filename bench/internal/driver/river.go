package driver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverlog"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/riverqueue/river/rivertype"
)

type (
	riverJob = *river.Job[payload]
	riverRow = row[riverJob, int64]
)

// Kind makes a payload the arguments of a job of River.
func (payload) Kind() string { return "job" }

func connectRiver(ctx context.Context, addr string) (l library[riverJob, int64], err error) {
	pool, err := pgxpool.New(ctx, "postgres://bench@"+addr+"/postgres?sslmode=disable&pool_max_conns=80")
	if err != nil {
		return l, err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: logger})
	if err != nil {
		return l, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return l, err
	}
	// This client keeps the default cooldown, which also limits how often its inserts send a notification.
	c, err := river.NewClient(riverpgxv5.New(pool), &river.Config{Logger: logger})
	return library[riverJob, int64]{
		setup: "River over pgx with a pool of 80 connections; a worker has the least FetchCooldown, 1 ms, and a " +
			"FetchPollInterval of 10 ms, and stores completions in the background; " +
			"the table is analyzed before a round",
		rows: func(r Round) []riverRow { return riverRows(ctx, c, pool, r) },
		work: func(ctx context.Context, r Round, concurrency int, handle handler[riverJob]) error {
			config := &river.Config{
				Logger: logger, Workers: river.NewWorkers(),
				FetchCooldown: river.FetchCooldownMin, FetchPollInterval: 10 * time.Millisecond,
				Queues: map[string]river.QueueConfig{r.Queue: {MaxWorkers: concurrency}},
			}
			if r.Call == "work-log" {
				asText := func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }
				config.Middleware = []rivertype.Middleware{riverlog.NewMiddleware(asText, nil)}
			}
			river.AddWorker(config.Workers, river.WorkFunc(func(ctx context.Context, job riverJob) error {
				return handle(ctx, job, job.Args)
			}))
			return runRiver(ctx, pool, config)
		},
		prepared: func() error {
			_, err := pool.Exec(ctx, "ANALYZE river_job") // or the plans would be those for an empty table
			return err
		},
	}, err
}

// runRiver runs a worker until ctx ends, and then lets it store its completions.
func runRiver(ctx context.Context, pool *pgxpool.Pool, config *river.Config) error {
	worker, err := river.NewClient(riverpgxv5.New(pool), config)
	if err != nil {
		return err
	}
	if err := worker.Start(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Stop(context.WithoutCancel(ctx))
}

// riverRows returns the calls of queendRows in River.
func riverRows(ctx context.Context, c *river.Client[pgx.Tx], pool *pgxpool.Pool, r Round) []riverRow {
	insert := func(n int, options river.InsertOpts) (int64, error) {
		options.Queue = r.Queue
		inserted, err := c.Insert(ctx, r.data(n), &options)
		if err != nil {
			return 0, err
		}
		return inserted.Job.ID, nil
	}
	insertMany := func(jobs []river.InsertManyParams, wanted int) (int64, error) {
		inserted, err := c.InsertMany(ctx, jobs)
		if err != nil {
			return 0, err
		}
		return inserted[wanted].Job.ID, nil
	}
	to := func(queue string, n int) river.InsertManyParams {
		return river.InsertManyParams{Args: r.data(n), InsertOpts: &river.InsertOpts{Queue: queue}}
	}
	push := func(n int) (int64, error) { return insert(n, river.InsertOpts{}) }
	pushDelayed := func(n int) (int64, error) {
		return insert(n, river.InsertOpts{ScheduledAt: time.Now().Add(time.Hour)})
	}
	giveUp := func(context.Context, riverJob, payload) error {
		return river.JobCancel(errors.New("it cannot be done"))
	}
	change := func(call func(context.Context, int64) (*rivertype.JobRow, error)) func(int, int64) (int64, error) {
		return func(_ int, id int64) (int64, error) {
			_, err := call(ctx, id)
			return id, err
		}
	}
	get := func(id int64) (*rivertype.JobRow, error) {
		job, err := c.JobGet(ctx, id)
		return cmp.Or(job, &rivertype.JobRow{}), err
	}
	is := func(state rivertype.JobState) func(int, int64) error {
		return func(_ int, id int64) error {
			job, err := get(id)
			return expect(job.State, state, err)
		}
	}
	hasOutput := func(id int64, want int) error {
		job, err := get(id)
		return expect(string(job.Output()), strconv.Itoa(want), err)
	}
	follows := func(n int) error {
		const query = "SELECT count(*) FROM river_job WHERE queue = $1 AND args @> jsonb_build_object('n', $2::int)"
		var count int
		err := pool.QueryRow(ctx, query, r.Next, n).Scan(&count)
		return expect(count, 1, err)
	}
	waiting, completed := is(rivertype.JobStateAvailable), is(rivertype.JobStateCompleted)
	cancelled := is(rivertype.JobStateCancelled)

	return []riverRow{
		{name: "push", check: waiting, call: func(n int, _ int64) (int64, error) { return push(n) }},
		{name: "push-id", check: waiting, call: func(n int, _ int64) (int64, error) {
			return insert(n, river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: true}})
		}},
		{name: "push-delayed", check: is(rivertype.JobStateScheduled),
			call: func(n int, _ int64) (int64, error) { return pushDelayed(n) }},
		{name: "push-many", check: waiting, call: func(n int, _ int64) (int64, error) {
			jobs := make([]river.InsertManyParams, r.Batch)
			for i := range jobs {
				jobs[i] = to(r.Queue, n*r.Batch+i)
			}
			return insertMany(jobs, n%r.Batch)
		}},
		{name: "work", before: push, check: completed,
			work: func(context.Context, riverJob, payload) error { return nil }},
		{name: "work-result", before: push,
			work:  func(ctx context.Context, _ riverJob, data payload) error { return river.RecordOutput(ctx, data.N) },
			check: func(n int, id int64) error { return hasOutput(id, n) }},
		{name: "work-follow-up", before: push,
			work: func(ctx context.Context, job riverJob, data payload) error {
				return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					_, inserting := c.InsertTx(ctx, tx, data, &river.InsertOpts{Queue: r.Next})
					_, completing := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
					return errors.Join(inserting, completing)
				})
			},
			check: func(n int, id int64) error { return cmp.Or(completed(n, id), follows(n)) }},
		{name: "work-progress", before: push,
			work: func(ctx context.Context, job riverJob, _ payload) error {
				return threeSteps(func(step int) error {
					_, err := c.JobUpdate(ctx, job.ID, &river.JobUpdateParams{Output: step})
					return err
				})
			},
			check: func(_ int, id int64) error { return hasOutput(id, 3) }},
		{name: "work-log", before: push,
			work: func(ctx context.Context, _ riverJob, data payload) error {
				riverlog.Logger(ctx).InfoContext(ctx, r.key(data.N))
				return nil
			},
			check: func(n int, id int64) error {
				job, err := get(id)
				return expect(strings.Contains(string(job.Metadata), r.key(n)), true, err)
			}},
		{name: "work-fail", before: push, work: giveUp, check: cancelled},
		{name: "status", before: push, call: func(n int, id int64) (int64, error) { return id, waiting(n, id) }},
		{name: "list", before: push, call: func(_ int, id int64) (int64, error) {
			query := river.NewJobListParams().Queues(r.Queue).States(rivertype.JobStateAvailable).First(r.Batch)
			page, err := c.JobList(ctx, query)
			return id, expect(len(cmp.Or(page, &river.JobListResult{}).Jobs), r.Batch, err)
		}},
		{name: "cancel", before: push, call: change(c.JobCancel), check: cancelled},
		{name: "cancel-delayed", before: pushDelayed, call: change(c.JobCancel), check: cancelled},
		{name: "promote", before: pushDelayed, call: change(c.JobRetry), check: waiting},
		{name: "retry", before: push, given: giveUp, call: change(c.JobRetry), check: waiting},
		{name: "delete", before: push, given: giveUp, call: change(c.JobDelete), check: func(_ int, id int64) error {
			_, err := get(id)
			return expect(errors.Is(err, river.ErrNotFound), true, nil)
		}},
		{name: "transaction",
			call: func(n int, _ int64) (int64, error) {
				return insertMany([]river.InsertManyParams{to(r.Queue, n), to(r.Next, n)}, 0)
			},
			check: func(n int, id int64) error { return cmp.Or(waiting(n, id), follows(n)) }},
	}
}
