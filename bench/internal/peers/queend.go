package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// loadGroup is the consumer group of measured consumers.
const loadGroup = "workers"

// DiagnosisPath asks for the diagnosis of that group.
const DiagnosisPath = "/api/v1/consumer-groups/" + loadGroup + "/queues/" + Queue + "/diagnosis"

// FlowPath is the route of that group's flow policy.
var FlowPath = flowPath(Queue)

func flowPath(queue string) string {
	return "/api/v1/consumer-groups/" + loadGroup + "/queues/" + queue + "/flow"
}

// Queend is the broker under test.
type Queend struct {
	pusherHTTP
	env   []string
	shape load.Shape

	lastCompleted atomic.Pointer[completedJob]
}

func newQueend(w *Factory, dir string, s load.Shape) (load.System, error) {
	return makeQueend(w, dir, s)
}

// BeforeName is the name of the older broker given with -before.
const BeforeName = "queend-before"

func newBefore(w *Factory, dir string, s load.Shape) (load.System, error) {
	then := *w
	then.Binary = w.Before
	return makeQueend(&then, dir, s)
}

// makeQueend describes a broker on dir.
func makeQueend(w *Factory, dir string, s load.Shape) (*Queend, error) {
	env := append([]string{"QUEEN_FSYNC=always"}, s.Env...)
	if s.WindowSeconds > 0 {
		env = append(env, "QUEEN_TXN_WINDOW_MIN_S="+strconv.Itoa(s.WindowSeconds))
	}
	if s.LimitMB > 0 {
		env = append(env, fmt.Sprintf("GOMEMLIMIT=%dMiB", s.LimitMB-s.LimitMB/10)) // as the broker does under a cgroup
	}
	var backup []string // not in env, which the results show
	if s.Bucket {
		bucket, err := makeBucket(dir)
		if err != nil {
			return nil, err
		}
		backup = []string{"QUEEN_OBJECT_URL=" + bucket}
	}
	p, err := process.NewBroker(w.Binary, dir, append(backup, env...)...)
	if err != nil {
		return nil, err
	}
	q := &Queend{pusherHTTP: newPusher(p, s), env: env, shape: s}
	if w.Profile != "" {
		p.Flags = []string{"-profile", w.Profile}
	}
	return q, nil
}

func (q *Queend) Promise() string {
	return "a push is answered after fdatasync (shared by requests that wait at the same moment), a batch whole or not at all, its transaction ids checked against 3600 s of ids, unless the row says otherwise; a claim and an ack likewise; a consumer has the next pop and the ack of the last one on their way at the same time, over two connections, unless the row says otherwise; " + strings.Join(q.env, " ")
}

func (q *Queend) Ordered() bool { return !q.shape.Jobs }

// Queue returns the name of the queue that receives the load.
func (q *Queend) Queue() string { return q.queue }

// Open configures the queue and sets the flow policy, if there is one. Partitions are created by their first push.
func (q *Queend) Open(ctx context.Context, _ int) error {
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	options := `{"leaseTime":60,"dedupWindowSeconds":3600}`
	switch {
	case q.shape.Options != nil:
		text, err := json.Marshal(q.shape.Options)
		if err != nil {
			return err
		}
		options = string(text)
	case q.shape.Jobs:
		options = jobOptions
	case q.shape.WindowSeconds > 0:
		const expiring = `{"leaseTime":60,"retentionEnabled":true,"retentionSeconds":%d,"dedupWindowSeconds":%[1]d}`
		options = fmt.Sprintf(expiring, q.shape.WindowSeconds)
	case q.shape.DedupOff:
		options = `{"leaseTime":60,"dedupWindowSeconds":0}`
	}
	if err := c.Configure(ctx, q.queue, options); err != nil || q.shape.Policy == nil {
		return err
	}
	policy, err := json.Marshal(q.shape.Policy)
	if err != nil {
		return err
	}
	if err := c.Ask(ctx, "PUT", flowPath(q.queue), policy, 200, &struct{}{}); err != nil {
		return err
	}
	return q.throttle(ctx, &c)
}

// dialConsumer connects a consumer that does not have its requests yet.
func (q *Queend) dialConsumer(ctx context.Context, how load.Consumption) (*queendConsumer, error) {
	c := &queendConsumer{size: len(q.payload), limit: client.CallLimit + how.Wait}
	var err error
	if c.pops, err = q.process.Target.Dial(ctx); err != nil {
		return nil, err
	}
	if q.shape.SDK {
		c.acks = c.pops
	} else if c.acks, err = q.process.Target.Dial(ctx); err != nil {
		c.pops.Close()
		return nil, err
	}
	return c, nil
}

func (q *Queend) Consumer(ctx context.Context, _ int, how load.Consumption) (load.Consumer, error) {
	c, err := q.dialConsumer(ctx, how)
	if err != nil {
		return nil, err
	}
	c.read = c.scan
	if q.shape.FailPct > 0 {
		c.read = func(body []byte, in *load.Intake) (int, error) { return q.runJobs(c, body, in) }
	}
	c.acked = func(body []byte) int { return bytes.Count(body, successWord) }
	path := "/api/v1/pop/queue/" + q.queue + "?consumerGroup=" + loadGroup + "&subscriptionMode=all"
	if q.shape.SDK {
		path += "&autopilot=true"
	} else {
		path += "&batch=" + strconv.Itoa(how.Batch) + "&partitions=" + strconv.Itoa(max(1, how.TakeFrom))
	}
	if how.Wait > 0 {
		path += "&wait=true&timeout=" + strconv.FormatInt(how.Wait.Milliseconds(), 10)
	}
	c.pop = client.AppendRequest(nil, "GET", path, nil)
	return c, nil
}

// queendConsumer pops over one connection and acks over another, so that it can send the next
// pop without waiting for the ack's response. If both are the same connection, it waits for that
// response first, as the SDKs do.
type queendConsumer struct {
	pops, acks *client.Conn
	size       int    // of a payload
	pop        []byte // the request
	body       []byte // of the ack
	ack        []byte // the request
	sent       int    // items of the ack in flight; 0 if there is none
	limit      time.Duration

	read  func(body []byte, in *load.Intake) (n int, err error) // checks the messages of a pop and builds ack
	acked func(body []byte) int                                 // counts the successes in the response to an ack
}

func (c *queendConsumer) Close() {
	c.pops.Close()
	c.acks.Close()
}

func (c *queendConsumer) Take(in *load.Intake) error {
	_ = c.pops.Net.SetDeadline(time.Now().Add(c.limit)) //nolint:errcheck // if it fails, so does the pop
	began := in.Clock.Now()
	if err := c.pops.Send(c.pop); err != nil {
		return err
	}
	if err := c.Settle(); err != nil {
		return err
	}
	status, body, err := c.pops.Receive()
	switch {
	case err != nil:
		return err
	case status == 204, status == 200 && string(body) == "{}": // the second is an empty receive of the SQS API
		return nil
	case status != 200:
		return fmt.Errorf("a pop was answered %d: %.300s", status, body)
	}
	in.Arrived(began)
	n, err := c.read(body, in)
	if err != nil {
		return err
	}
	in.Flush()
	c.sent = n
	_ = c.acks.Net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the ack
	if err := c.acks.Send(c.ack); err != nil || c.acks != c.pops {
		return err
	}
	return c.Settle()
}

// Settle waits for the response to the ack in flight.
func (c *queendConsumer) Settle() error {
	n := c.sent
	c.sent = 0
	if n == 0 {
		return nil
	}
	_ = c.acks.Net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the ack
	status, body, err := c.acks.Receive()
	if err != nil {
		return err
	}
	if status != 200 || c.acked(body) != n {
		return fmt.Errorf("an ack of %d was answered %d: %.300s", n, status, body)
	}
	return nil
}

var (
	txnKey         = []byte(`"transactionId":"`)
	dataKey        = []byte(`"data":`)
	partitionIDKey = []byte(`"partitionId":"`)
	leaseKey       = []byte(`"leaseId":"`)
	noMessages     = []byte(`"messages":[]`)
	successWord    = []byte(`"success":true`)
)

var errAnswer = errors.New("a pop has an answer of another shape")

// scan checks the messages of a pop and builds their ack. It searches for the
// fields it needs instead of decoding JSON, because the load generator shares the CPU with the
// broker.
func (c *queendConsumer) scan(body []byte, in *load.Intake) (n int, err error) {
	lease, _, ok := between(body, leaseKey)
	if !ok {
		return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
	}
	c.body = append(append(c.body[:0], `{"consumerGroup":"`...), loadGroup...)
	c.body = append(c.body, `","acknowledgments":[`...)
	for {
		txn, rest, ok := between(body, txnKey)
		if !ok {
			break
		}
		data := bytes.Index(rest, dataKey)
		if data < 0 || len(rest) < data+len(dataKey)+c.size {
			return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
		}
		rest = rest[data+len(dataKey):]
		payload := rest[:c.size]
		partition, rest, ok := between(rest[c.size:], partitionIDKey)
		if !ok {
			return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
		}
		if err := in.Message(payload); err != nil {
			return 0, err
		}
		if n > 0 {
			c.body = append(c.body, ',')
		}
		c.body = append(append(c.body, `{"transactionId":"`...), txn...)
		c.body = append(append(c.body, `","partitionId":"`...), partition...)
		c.body = append(append(c.body, `","leaseId":"`...), lease...)
		c.body = append(c.body, `","status":"completed"}`...)
		n++
		body = rest
	}
	c.body = append(c.body, "]}"...)
	if n == 0 {
		return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
	}
	c.ack = client.AppendRequest(c.ack[:0], "POST", "/api/v1/ack/batch", c.body)
	return n, nil
}

// between returns the text from key to the next quote, and what follows.
func between(text, key []byte) (value, rest []byte, ok bool) {
	at := bytes.Index(text, key)
	if at < 0 {
		return nil, nil, false
	}
	text = text[at+len(key):]
	end := bytes.IndexByte(text, '"')
	if end < 0 {
		return nil, nil, false
	}
	return text[:end], text[end:], true
}

// Audit pops every partition as another group.
func (q *Queend) Audit(ctx context.Context, partitions int, message func([]byte) error) error {
	if q.shape.Keys {
		return q.auditKeys(ctx, partitions, message)
	}
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	for partition := range partitions {
		path := "/api/v1/pop/queue/" + q.queue + "/partition/" + load.PartitionName(partition) + "?autoAck=true&batch=10000&consumerGroup=audit&subscriptionMode=all"
		for {
			status, body, err := c.Call(ctx, "GET", path, nil)
			if err != nil {
				return err
			}
			if status == 204 {
				break
			}
			if status != 200 {
				return &client.StatusError{Request: "GET " + path, Status: status, Body: string(body)}
			}
			if err := eachPayload(body, len(q.payload), message); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachPayload calls message for each payload of a pop, in order.
func eachPayload(body []byte, size int, message func([]byte) error) error {
	for {
		at := bytes.Index(body, dataKey)
		if at < 0 {
			return nil
		}
		body = body[at+len(dataKey):]
		if len(body) < size {
			return fmt.Errorf("%w: %.300s", errAnswer, body)
		}
		if err := message(body[:size]); err != nil {
			return err
		}
		body = body[size:]
	}
}

// Beside returns the same broker with another load, which has a queue of its own.
func (q *Queend) Beside(queue string, s load.Shape) load.System {
	other := &Queend{pusherHTTP: newPusher(q.process, s), env: q.env, shape: s}
	other.queue = queue
	return other
}
