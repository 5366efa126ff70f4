package remote

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/state"
)

// pushOptions holds the flags of push and the results so far.
type pushOptions struct {
	*Remote
	partition, id string
	text, replace bool
	headers       map[string]string
	due           *command.DueTime
	options       *messageFlags
	statusCounts  map[string]int
	arrays        string
	pushed        int
	limit         BatchLimit
	soleArray     bool // the input so far is one array on one line
}

func PushCommand(c *command.Console) *cli.Command {
	p := &pushOptions{statusCounts: map[string]int{}}
	p.Remote = New(c, "push", "QUEUE [PAYLOAD...]", "push messages",
		`Pushes each PAYLOAD, a JSON text, as a message. Without payloads it reads JSON
values from the standard input, one per line or pretty-printed, in UTF-8 or
UTF-16. If the input is a single array of several lines, each element becomes a
message. With -delay or -at, each message waits as a timer until it is due. Exits
with 1 if a message has failed; a duplicate is only counted.`)
	p.StringFlag(&p.partition, "partition", "partition to push to (default: Default)")
	p.StringFlag(&p.id, "id", "transaction id; gets the suffixes -1, -2, ... unless exactly one PAYLOAD is given")
	p.BoolFlag(&p.replace, "replace", "take the place of the job with this -id, or run after it if it has started")
	p.BoolFlag(&p.text, "text", "treat payloads as text and store them as JSON strings")
	p.StringFlag(&p.arrays, "arrays", "for arrays in the standard input: split pushes the elements, keep pushes each array whole")
	headerFlag(p.Command, &p.headers)
	p.due, p.options = p.DueFlags(), newMessageFlags(p.Command)
	return p.Action(1, math.MaxInt, p.run)
}

// headerFlag adds -header, whose values go into *headers.
func headerFlag(cmd *command.Command, headers *map[string]string) {
	cmd.EachFlag("header", "add the header `NAME=VALUE`; may be repeated", func(pair string) error {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q is not name=value", pair)
		}
		if *headers == nil {
			*headers = map[string]string{}
		}
		(*headers)[name] = value
		return nil
	})
}

// messageFlags holds -priority and -ttl.
type messageFlags struct {
	cmd           *command.Command
	priority, ttl int
}

func newMessageFlags(cmd *command.Command) *messageFlags {
	f := &messageFlags{cmd: cmd}
	cmd.IntFlag(&f.priority, "priority", "from 0 to 9, the most urgent; the queue needs the option priorities")
	cmd.SecondsFlag(&f.ttl, "ttl", "do not deliver a message that has waited this many seconds, or this `SPAN`")
	return f
}

func (f *messageFlags) check() error {
	err := command.InRange("priority", f.priority, 0, state.MaxPriority)
	if err == nil && f.cmd.Spec.IsSet("ttl") {
		err = command.InRange("ttl", f.ttl, 1, state.MaxTTLSeconds)
	}
	return err
}

func (p *pushOptions) run() int {
	if err := p.check(); err != nil {
		return p.UsageError(err)
	}
	if err := p.pushAll(); err != nil {
		if errors.Is(err, command.ErrNotJSON) {
			err = fmt.Errorf("%w; -text stores text as JSON strings", err)
		}
		verb := "were"
		if p.pushed == 1 {
			verb = "was"
		}
		return p.Failed(fmt.Errorf("%w; %s %s pushed before", err, command.Count(p.pushed, "message"), verb))
	}
	return p.report()
}

// check rejects conflicting flags, and names that JSON encoding would corrupt.
func (p *pushOptions) check() error {
	if p.arrays != "" && (p.text || len(p.Args) > 1) {
		return errors.New("-arrays is for JSON in the standard input, not for -text or arguments")
	}
	if p.replace && p.id == "" {
		return errors.New("-replace needs the -id of the job")
	}
	return cmp.Or(checkUTF8(p.Console, p.Args[1:]), command.OneOf("arrays", p.arrays, "split", "keep"),
		p.due.Check(), p.options.check())
}

// checkUTF8 checks the words of the command line, except payloads, which have their own check.
func checkUTF8(c *command.Console, payloads []string) error {
	for _, arg := range c.Words {
		if !utf8.ValidString(arg) && !slices.Contains(payloads, arg) {
			return fmt.Errorf("%q is not valid UTF-8", arg)
		}
	}
	return nil
}

// One request holds at most MaxPushItems messages and about MaxPushBytes bytes.
const (
	MaxPushItems = 500
	MaxPushBytes = 4 << 20
)

// pushAll reads the payloads and pushes them in batches.
func (p *pushOptions) pushAll() error {
	payloads, err := p.payloads()
	if err != nil {
		return err
	}
	progress := p.Progress()
	defer progress.End()
	var batch []command.Record
	bytes := 0
	for payload, err := range payloads {
		if err != nil {
			return err
		}
		batch = append(batch, payload)
		if bytes += len(payload.Data); len(batch) >= MaxPushItems || bytes >= MaxPushBytes {
			if err := cmp.Or(p.batch(batch), p.OutputErr()); err != nil {
				return err
			}
			batch, bytes = nil, 0
			progress.Update("%d pushed", p.pushed)
		}
	}
	return p.batch(batch)
}

// item builds the n-th message, counted from 1.
func (p *pushOptions) item(payload []byte, n int) (item client.Item, err error) {
	item = client.Item{Queue: p.Arg(0), Partition: p.partition, Headers: p.headers, TransactionID: p.id, Payload: payload}
	item.DelayMs, item.DeliverAt = int64(math.Ceil(float64(p.due.Delay)/float64(time.Millisecond))), p.due.At
	item.Priority, item.TTLSeconds = p.options.priority, p.options.ttl
	item.Replace = p.replace
	if p.id != "" && len(p.Args) != 2 {
		item.TransactionID = fmt.Sprintf("%s-%d", p.id, n)
	}
	if p.text {
		item.Payload, err = json.Marshal(string(payload))
	}
	return item, err
}

func (p *pushOptions) batch(payloads []command.Record) (err error) {
	if len(payloads) == 0 {
		return nil
	}
	items := make([]client.Item, len(payloads))
	for i, payload := range payloads {
		if items[i], err = p.item(payload.Data, p.pushed+i+1); err != nil {
			return err
		}
	}
	at, err := p.limit.Send(len(items), func(from, to int) error {
		results, err := p.PushItems(items[from:to])
		for i, res := range results {
			p.statusCounts[res.Status]++
			p.pushed++
			if p.JSON {
				res.Index = from + i
				p.PrintJSON(res)
			} else if res.Error != "" {
				p.Note("%s: not stored: %s", payloads[from+i].Location(), res.Error)
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", payloads[at].Location(), err)
	}
	return nil
}

// PushItems makes one request and returns one result for each item.
func (r *Remote) PushItems(items []client.Item) ([]client.Pushed, error) {
	ctx, cancel := r.Context(0)
	defer cancel()
	results, err := r.Push(ctx, items)
	if err == nil && len(results) != len(items) {
		err = fmt.Errorf("%d answers to %d messages", len(results), len(items))
	}
	if err != nil {
		return nil, err
	}
	return results, nil
}

func (p *pushOptions) report() int {
	if !p.JSON {
		var words []string
		for _, status := range []string{"queued", "scheduled", "duplicate", "buffered", "failed"} {
			if n := p.statusCounts[status]; n > 0 {
				words = append(words, fmt.Sprintf("%d %s", n, status))
			}
		}
		if len(words) == 0 {
			words = []string{"nothing to push"}
		}
		fmt.Fprintln(p.Stdout, strings.Join(words, ", "))
	}
	if p.soleArray {
		p.Note("the array was pushed as one message; -arrays split pushes its elements")
	}
	if p.statusCounts["duplicate"] > 0 && !p.JSON {
		p.Note("a duplicate is not stored, because its id is taken; in a job queue, -replace pushes a new version")
	}
	if p.statusCounts["buffered"] > 0 {
		p.Note("pushes are paused by maintenance: buffered messages reach their queue when it ends")
	}
	if p.statusCounts["failed"] > 0 {
		return exit.Failure
	}
	return exit.OK
}
