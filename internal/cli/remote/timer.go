package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var timerQueueColumns = command.Columns{
	{"QUEUE", "the queue that they push to, which need not exist yet"},
	{"TIMERS", "its pending timers"},
	{"NEXT", "when the next one is due"},
}

var timerColumns = command.Columns{
	{"KEY", "its name; for a delayed push, the message id"},
	{"PARTITION", "the partition of its message"},
	{"DUE", "when it fires next"},
	{"CRON", "the expression and zone of a recurring timer"},
	{"ERROR", "why its last attempt to fire failed"},
}

func TimerCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "timer", "list, schedule, fire and cancel timers", "Works on timers, which push a message at a later time.",
		timerListCommand(c), timerShowCommand(c), timerScheduleCommand(c), timerFireCommand(c), timerCancelCommand(c))
}

func timerListCommand(c *command.Console) *cli.Command {
	r := New(c, "timer list", "[QUEUE]", "list the queues that have timers, or the timers of one",
		`Lists the queues that have pending timers, or the timers of one. The flags apply to
the names of the queues, or to the keys of the timers. Exits with 6 if there are none.`+
			timerQueueColumns.Help("Columns")+timerColumns.Help("Columns with QUEUE"))
	var query client.TimerQuery
	var order string
	r.StringFlag(&query.Prefix, "prefix", "only those that begin with this `TEXT`")
	r.StringFlag(&query.Contains, "contains", "only those that contain this `TEXT`")
	r.StringFlag(&order, "sort", "`ORDER` of the lines: key, or due for the next to fire first (default: key)")
	return r.listAction(1, func(n int) int {
		if err := command.OneOf("sort", order, "key", "due"); err != nil {
			return r.UsageError(err)
		}
		query.ByDue = order == "due"
		things := "timers"
		if query.Prefix != "" || query.Contains != "" {
			things = "matching timers"
		}
		if len(r.Args) == 0 {
			all, err := Read(r, r.TimerQueues)
			all = matchingQueues(all, query)
			return printList(r, things, timerQueueColumns, firstRows(r, all, n), err, func(q *client.TimerQueue) []any {
				return []any{q.Queue, q.Timers, q.NextDeliverAt}
			})
		}
		query.Queue = r.Arg(0)
		timers, err := collect(r, n, r.matchingTimers(query))
		return printList(r, fmt.Sprintf("%s for queue %q", things, r.Arg(0)), timerColumns, timers, err, func(t *client.Timer) []any {
			return []any{t.Key, command.Detail(t.Partition), t.DeliverAt, describeCron(t), command.Excerpt(command.OrDash(command.Truncate(t.LastError, 100)))}
		})
	})
}

// TimerPages returns the function with which collect reads the timers of a queue.
func (r *Remote) TimerPages(queue string) func(after string, limit int) ([]client.Timer, string, error) {
	return r.matchingTimers(client.TimerQuery{Queue: queue})
}

func (r *Remote) matchingTimers(query client.TimerQuery) func(after string, limit int) ([]client.Timer, string, error) {
	return func(after string, limit int) ([]client.Timer, string, error) {
		query.After, query.Limit = after, limit
		page, err := Request(r, r.Timers, query)
		return page.Timers, page.NextAfter, err
	}
}

// matchingQueues applies the filters and the order of a query to the queues that have timers.
func matchingQueues(all []client.TimerQueue, query client.TimerQuery) []client.TimerQueue {
	all = slices.DeleteFunc(all, func(q client.TimerQueue) bool {
		return !strings.HasPrefix(q.Queue, query.Prefix) || !strings.Contains(q.Queue, query.Contains)
	})
	if query.ByDue {
		slices.SortStableFunc(all, func(a, b client.TimerQueue) int { return cmp.Compare(a.NextDeliverAt, b.NextDeliverAt) })
	}
	return all
}

func describeCron(t *client.Timer) string {
	if t.Cron == "" {
		return "-"
	}
	return t.Cron + " in " + t.TimeZone
}

func timerShowCommand(c *command.Console) *cli.Command {
	r := New(c, "timer show", "QUEUE KEY", "show a timer with its payload",
		"Shows a pending timer. A payload that is not JSON is shown in base64. Exits with 6\nif the timer is not pending.")
	return r.Action(2, 2, func() int {
		t, err := r.ReadTimer(r.Arg(0), r.Arg(1))
		switch {
		case errors.Is(err, ErrNotPending):
			r.Note("%v", err)
			return exit.Empty
		case err != nil:
			return r.Failed(err)
		case r.JSON:
			r.PrintJSON(struct {
				client.Timer
				Payload json.RawMessage `json:"payload,omitempty"`
				Base64  []byte          `json:"payloadBase64,omitempty"`
			}{t, JSONPayload(t.Payload), binaryPayload(t.Payload)})
		default:
			printTimer(c, &t)
		}
		if t.Encrypted {
			r.NoteWrongKey("the payload is ciphertext")
		}
		return exit.OK
	})
}

func printTimer(c *command.Console, timer *client.Timer) {
	t := c.NewTable(nil)
	t.Row("due", timer.DeliverAt)
	t.Row("cron", describeCron(timer))
	t.Row("partition", timer.Partition)
	t.Row("transaction id", timer.TransactionID)
	if timer.Priority > 0 {
		t.Row("priority", timer.Priority)
	}
	if timer.TTLSeconds > 0 {
		t.Row("lifetime", command.Count(timer.TTLSeconds, "second"))
	}
	for _, name := range slices.Sorted(maps.Keys(timer.Headers)) {
		t.Row("header", name+"="+timer.Headers[name])
	}
	if timer.LastError != "" {
		t.Row("error", command.Red.Cell(fmt.Sprintf("%s, after %s",
			timer.LastError, command.Count(timer.Attempts, "attempt"))))
	}
	if payload := JSONPayload(timer.Payload); payload != nil {
		t.Row("payload", command.Compact(payload))
	} else {
		t.Row("payload in base64", base64.StdEncoding.EncodeToString(timer.Payload))
	}
	t.Flush()
}

// JSONPayload returns the payload of a timer if it is JSON. It may be any bytes (T17).
func JSONPayload(payload []byte) json.RawMessage {
	if json.Valid(payload) && utf8.Valid(payload) {
		return payload
	}
	return nil
}

// binaryPayload returns the payload of a timer if it is not JSON.
func binaryPayload(payload []byte) []byte {
	if JSONPayload(payload) != nil {
		return nil
	}
	return payload
}

var ErrNotPending = errors.New("is not pending; it may have fired")

func notPending(queue, key string) error {
	return fmt.Errorf("timer %q of queue %q %w", key, queue, ErrNotPending)
}

func (r *Remote) ReadTimer(queue, key string) (client.Timer, error) {
	t, err := Read(r, func(ctx context.Context) (client.Timer, error) { return r.Timer(ctx, queue, key) })
	if errors.Is(err, client.ErrNotFound) && !HasStatus(err, http.StatusNotFound) { // a 404 means that there is no such route
		err = notPending(queue, key)
	}
	return t, err
}

func (r *Remote) SendTimers(ops ...client.TimerOp) ([]client.TimerResult, error) {
	return Read(r, func(ctx context.Context) ([]client.TimerResult, error) { return r.ApplyTimers(ctx, ops...) })
}

func timerScheduleCommand(c *command.Console) *cli.Command {
	r := New(c, "timer schedule", "QUEUE KEY PAYLOAD", "schedule a message, once or repeatedly",
		`Schedules a message after -delay or -at a time, or at every time that -cron matches.
With -cron, the other two postpone the start. A pending timer of the same QUEUE and
KEY is replaced.`+command.ValueHelp("PAYLOAD"))
	var op client.TimerOp
	due, options := r.DueFlags(), newMessageFlags(r.Command)
	r.StringFlag(&op.Cron, "cron", "repeat by this crontab `EXPRESSION`, such as '0 9 * * MON-FRI' or @hourly")
	r.StringFlag(&op.TimeZone, "zone", "time `ZONE` of -cron, such as Europe/Rome (default: UTC)")
	r.StringFlag(&op.Partition, "partition", "partition to push to (default: Default)")
	r.StringFlag(&op.TransactionID, "id", "transaction id of the message (default: a random one)")
	headerFlag(r.Command, &op.Headers)
	readPayload := r.ValueFlag("PAYLOAD")
	return r.Action(3, 3, func() int {
		err := cmp.Or(due.Check(), options.check(), r.NotEmpty("cron", "zone", "partition", "id"), checkUTF8(c, nil))
		if op.Cron == "" && *due == (command.DueTime{}) {
			err = errors.New("give -delay, -at or -cron")
		} else if op.Cron == "" && op.TimeZone != "" {
			err = errors.New("-zone is for -cron; the time of -at has its own zone")
		}
		if err != nil {
			return r.UsageError(err)
		}
		if op.Payload, err = readPayload(r.Arg(2)); err != nil {
			return r.Failed(err)
		}
		op.Follow = op.TransactionID != "" && op.Cron == "" // or a second firing with this id would be dropped
		op.Queue, op.Key, op.TransactionID = r.Arg(0), r.Arg(1), cmp.Or(op.TransactionID, rand.Text())
		op.Delay, op.At, op.Priority, op.TTLSeconds = due.Delay, due.At, options.priority, options.ttl
		results, err := r.SendTimers(op)
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(results[0], "%s timer %q of queue %q for %s", results[0].Status, op.Key, op.Queue, results[0].DeliverAt)
	})
}

func timerCancelCommand(c *command.Console) *cli.Command {
	r := New(c, "timer cancel", "QUEUE [KEY]", "cancel a timer, or many",
		`Removes a pending timer, so that it sends no message. Exits with 1 if it is not
pending. With -all or -prefix in place of KEY it removes many, including delayed
messages, and the queue need not exist.`+ConfirmHelp)
	var all bool
	var prefix string
	r.BoolFlag(&all, "all", "cancel all timers and delayed messages of the queue")
	r.StringFlag(&prefix, "prefix", "cancel those whose keys begin with this `TEXT`")
	g := r.guard()
	return r.Action(1, 2, func() int {
		if err := r.NotEmpty("prefix"); err != nil {
			return r.UsageError(err)
		}
		many := all || prefix != ""
		if many == (len(r.Args) == 2) || all && prefix != "" {
			return r.UsageError(errors.New("give one of KEY, -prefix and -all"))
		}
		if many {
			return r.cancelTimers(g, client.TimerSelection{Queue: r.Arg(0), Prefix: prefix})
		}
		queue, key := r.Arg(0), r.Arg(1)
		name := fmt.Sprintf("timer %q of queue %q", key, queue)
		plan := "cancel " + name
		// A timer can be cancelled although it cannot be read: its payload may be damaged, or the token
		// write-only. For a token, only the cancel itself tells whether it is allowed.
		t, err := r.ReadTimer(queue, key)
		unreadable := HasStatus(err, http.StatusInternalServerError) || HasStatus(err, http.StatusForbidden) && g.yes && !g.dryRun
		if err == nil {
			plan += ", which is due at " + t.DeliverAt
		} else if !unreadable {
			return r.Failed(err)
		}
		return g.run(plan, map[string]any{"queue": queue, "timerKey": key, "deliverAt": t.DeliverAt, "dryRun": true}, func() int {
			results, err := r.SendTimers(client.TimerOp{Cancel: true, Queue: queue, Key: key})
			if err == nil && results[0].Status == "absent" {
				err = notPending(queue, key)
			}
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(results[0], "cancelled %s", name)
		})
	})
}
