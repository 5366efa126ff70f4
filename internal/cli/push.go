package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"queend/client"
	"queend/internal/exit"
)

// pusher is the command line of push.
type pusher struct {
	*remote
	partition, id string
	text          bool
	headers       map[string]string
	sum           map[string]int
	arrays        string
	pushed        int
	limit         batchLimit
	soleArray     bool // the input so far is one array on one line
}

// push pushes messages from the command line or the standard input.
func push(args []string, c *console) int {
	p := &pusher{sum: map[string]int{}}
	p.remote = newRemote(c, "push", "QUEUE [PAYLOAD...]", "Pushes messages, each a JSON text: the arguments, or without them the values of\n"+
		"the standard input, one a line or pretty-printed, in UTF-8 or UTF-16. An input\n"+
		"that is one array of several lines is a list of messages. Exit code 1 when one\n"+
		"was not stored.")
	p.StringVar(&p.partition, "partition", "", "the partition; Default when not given")
	p.StringVar(&p.id, "id", "", "the transaction id; of several messages they get -1, -2, ... behind it")
	p.BoolVar(&p.text, "text", false, "payloads are text, to be stored as JSON strings")
	p.StringVar(&p.arrays, "arrays", "", "JSON arrays in the standard input: split pushes their elements, keep pushes each as one message")
	p.Func("header", "a header as name=value; may be repeated", func(s string) error {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return fmt.Errorf("%q is not name=value", s)
		}
		if p.headers == nil {
			p.headers = map[string]string{}
		}
		p.headers[name] = value
		return nil
	})
	if code, ok := p.connect(args, 1, 1<<20); !ok {
		return code
	}
	if err := p.check(args); err != nil {
		return p.misused(err)
	}
	if err := p.pushAll(); err != nil {
		if errors.Is(err, errNotJSON) {
			err = fmt.Errorf("%w; -text stores text as JSON strings", err)
		}
		return p.failed(fmt.Errorf("%w; %d messages were pushed before", err, p.pushed))
	}
	return p.report()
}

// check refuses flags that do not go together, and names that JSON would garble.
func (p *pusher) check(args []string) error {
	if p.arrays != "" && (p.text || p.NArg() > 1) {
		return errors.New("-arrays is for JSON in the standard input, not for -text or arguments")
	}
	for _, arg := range args[:len(args)-p.NArg()+1] {
		if !utf8.ValidString(arg) {
			return fmt.Errorf("%q is not valid UTF-8", arg)
		}
	}
	return oneOf("arrays", p.arrays, "split", "keep")
}

// stdin is the standard input; tests have their own.
func (c *console) stdin() io.Reader {
	if c.in != nil {
		return c.in
	}
	return os.Stdin
}

// One request holds at most so many messages and about so many bytes.
const (
	pushItems = 500
	pushBytes = 4 << 20
)

// pushAll pushes in batches, and begins the next one when one is full.
func (p *pusher) pushAll() error {
	payloads, err := p.payloads()
	if err != nil {
		return err
	}
	shown := p.c.progress()
	defer shown.end()
	var batch []record
	bytes := 0
	for payload, err := range payloads {
		if err != nil {
			return err
		}
		batch = append(batch, payload)
		if bytes += len(payload.data); len(batch) >= pushItems || bytes >= pushBytes {
			if err := cmp.Or(p.batch(batch), p.c.outputErr()); err != nil {
				return err
			}
			batch, bytes = nil, 0
			shown.say("%d pushed", p.pushed)
		}
	}
	return p.batch(batch)
}

// item makes the n-th message of a payload.
func (p *pusher) item(payload []byte, n int) (item client.Item, err error) {
	item = client.Item{Queue: p.Arg(0), Partition: p.partition, Headers: p.headers, TransactionID: p.id, Payload: payload}
	if p.id != "" && p.NArg() != 2 {
		item.TransactionID = fmt.Sprintf("%s-%d", p.id, n)
	}
	if p.text {
		item.Payload, err = json.Marshal(string(payload))
	}
	return item, err
}

func (p *pusher) batch(payloads []record) (err error) {
	if len(payloads) == 0 {
		return nil
	}
	items := make([]client.Item, len(payloads))
	for i, payload := range payloads {
		if items[i], err = p.item(payload.data, p.pushed+i+1); err != nil {
			return err
		}
	}
	at, err := p.limit.send(len(items), func(from, to int) error {
		results, err := p.pushItems(items[from:to])
		for i, res := range results {
			p.sum[res.Status]++
			p.pushed++
			if *p.json {
				res.Index = from + i
				p.printJSON(res)
			} else if res.Error != "" {
				p.note("%s: not stored: %s", payloads[from+i].place(), res.Error)
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", payloads[at].place(), err)
	}
	return nil
}

// pushItems makes one request and returns one result for each item.
func (r *remote) pushItems(items []client.Item) ([]client.Pushed, error) {
	ctx, cancel := r.ctx(0)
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

func (p *pusher) report() int {
	if !*p.json {
		var words []string
		for _, status := range []string{"queued", "duplicate", "buffered", "failed"} {
			if n := p.sum[status]; n > 0 {
				words = append(words, fmt.Sprintf("%d %s", n, status))
			}
		}
		if len(words) == 0 {
			words = []string{"nothing to push"}
		}
		fmt.Fprintln(p.c.stdout, strings.Join(words, ", "))
	}
	if p.soleArray {
		p.note("the array was pushed as one message; -arrays split pushes its elements")
	}
	if p.sum["buffered"] > 0 {
		p.note("pushes are paused by maintenance: buffered messages reach their queue when it ends")
	}
	if p.sum["failed"] > 0 {
		return exit.Failure
	}
	return exit.OK
}

// pop claims messages and shows them.
func pop(args []string, c *console) int {
	r := newRemote(c, "pop", "QUEUE", "Claims messages of a queue, under a lease unless -ack is given: without it they\n"+
		"come again when the lease ends. Exit code 6: there are none.")
	p := client.Pop{}
	r.StringVar(&p.Partition, "partition", "", "only this partition")
	r.StringVar(&p.Group, "group", "", "the consumer group; the queue's own when not given")
	r.StringVar(&p.Mode, "mode", "", "where a new group begins: new or all")
	r.IntVar(&p.Batch, "n", 1, "how many at most")
	r.IntVar(&p.Partitions, "partitions", 1, "of how many partitions at most")
	r.IntVar(&p.LeaseSeconds, "lease", 0, "seconds of the lease; the queue's own when 0")
	r.DurationVar(&p.Wait, "wait", 0, "how long to wait for messages, at most 60s")
	r.BoolVar(&p.AutoAck, "ack", false, "be done with them: they count as processed once claimed")
	if code, ok := r.connect(args, 1, 1); !ok {
		return code
	}
	// The broker takes any other word for all.
	if err := cmp.Or(oneOf("mode", p.Mode, "new", "all"), inRange("n", p.Batch, 1, 100_000),
		inRange("partitions", p.Partitions, 1, 64), inRange("lease", p.LeaseSeconds, 0, math.MaxInt32)); err != nil {
		return r.misused(err)
	}
	p.Queue, p.Wait = r.Arg(0), min(p.Wait, time.Minute)
	unknown := r.missing(p.Queue, "") != "" // before the pop, which may create the queue
	ctx, cancel := r.ctx(p.Wait)
	defer cancel()
	claimed, err := r.Claim(ctx, p)
	if err != nil {
		return r.failed(err)
	}
	messages := claimed.Messages
	if len(messages) == 0 {
		missing, pauses := r.missing(p.Queue, p.Partition), r.pauses()
		if unknown && r.missing(p.Queue, "") == "" {
			missing = fmt.Sprintf("queue %q did not exist; this pop has created it", p.Queue)
		}
		if claimed.Paused {
			pauses = cmp.Or(pauses, popsPaused)
		} else if missing == "" {
			missing = fmt.Sprintf("no messages to claim in queue %q", p.Queue)
		}
		r.note("%s", strings.Trim(missing+"; "+pauses, "; "))
	}
	code := r.printMessages(messages, "ATTEMPT", func(m *client.Message) any { return m.Attempt })
	if code == exit.OK && !p.AutoAck && !*r.json {
		c.printf("lease %s\n", clean(messages[0].LeaseID))
	}
	return code
}
