package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// natsMode selects how NATS stores and delivers messages.
type natsMode struct {
	always bool // sync before the acknowledgement
	atomic bool // a batch is one atomic batch, not many messages in flight

	confirmed bool // consumers wait until the server confirms their acks

	replicas int // of each stream; 0 means one server

	hashed int           // if set, the partitions are hashed to this many streams of one subject each
	maxAge time.Duration // 0 keeps messages forever
}

var (
	natsAlways  = natsMode{always: true}
	natsSure    = natsMode{always: true, confirmed: true}
	natsAtomic  = natsMode{always: true, atomic: true}
	natsDefault = natsMode{}
)

// natsStreams is the number of streams that the partitions are spread over. A stream has one
// writer, so with eight streams their syncs overlap; more streams are slower again.
const natsStreams = 8

// streams is how many there are in this mode.
func (m natsMode) streams() int {
	return cmp.Or(m.hashed, natsStreams)
}

// natsPeer is NATS JetStream.
type natsPeer struct {
	process *process.Process
	mode    natsMode
}

func newNATS(dir string, mode natsMode) (load.System, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process.Process{Dir: dir, Target: client.NewTarget(), Ready: natsReady, Args: func(port string) (string, []string, []string) {
		return self, []string{ServeNATSName, "-port", port, "-store", filepath.Join(dir, "store"), "-sync-always=" + strconv.FormatBool(mode.always)}, nil
	}}
	return &natsPeer{process: p, mode: mode}, nil
}

func newNATSAlways(_ *Factory, dir string, s load.Shape) (load.System, error) {
	return newNATS(dir, natsMode{always: true, hashed: s.Streams, maxAge: time.Duration(s.WindowSeconds) * time.Second})
}

func natsReady(_ context.Context, addr string) bool {
	nc, err := nats.Connect("nats://"+addr, nats.NoReconnect(), nats.Timeout(2*time.Second))
	if err != nil {
		return false
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_, err = js.AccountInfo(ctx)
	return err == nil
}

func (p *natsPeer) Promise() string {
	text := "a message is acknowledged once it is written to its file, which is synced every 2 minutes (the default): an acknowledged message can be lost at a power cut"
	if p.mode.always {
		text = "a message is acknowledged after it is written and synced (sync_interval always)"
	}
	if p.mode.atomic {
		text += "; a batch is one atomic batch publish, acknowledged as a whole"
	} else {
		text += "; the messages of a batch are published at once and all acknowledgements awaited"
	}
	if p.mode.maxAge > 0 {
		text += fmt.Sprintf("; messages expire after %v", p.mode.maxAge)
	}
	text += fmt.Sprintf("; %d server(s) with a replica of each stream, file storage, the partitions are subjects of %d stream(s); no duplicate window is used; pull consumers that ask ahead, one ack per message", max(p.mode.replicas, 1), p.mode.streams())
	if p.mode.confirmed {
		return text + ", those of a batch sent at once and all confirmed by the server"
	}
	return text + ", which the server does not confirm"
}

func (p *natsPeer) Server() *process.Process { return p.process }

func (p *natsPeer) Ordered() bool { return true }

func (p *natsPeer) Close() {}

// connect opens a separate connection for a producer or consumer.
func (p *natsPeer) connect(ctx context.Context) (*nats.Conn, jetstream.JetStream, error) {
	addr, err := p.process.Target.Wait(ctx)
	if err != nil {
		return nil, nil, err
	}
	nc, err := nats.Connect("nats://"+addr, nats.NoReconnect())
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(4096))
	if err != nil {
		nc.Close()
	}
	return nc, js, err
}

func streamName(n int) string { return "bench" + strconv.Itoa(n) }

// subject is where the messages of a partition go.
func (m natsMode) subject(partition uint32) string {
	partition = load.StreamOf(partition, m.hashed)
	return streamName(int(partition)%m.streams()) + "." + load.PartitionName(int(partition))
}

// Open makes the streams.
func (p *natsPeer) Open(ctx context.Context, _ int) error {
	nc, js, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer nc.Close()
	for n := range p.mode.streams() {
		stream, err := js.CreateStream(ctx, jetstream.StreamConfig{
			Name: streamName(n), Subjects: []string{streamName(n) + ".*"}, Storage: jetstream.FileStorage, AllowAtomicPublish: p.mode.atomic,
			Replicas: p.mode.replicas, MaxAge: p.mode.maxAge,
		})
		if err != nil {
			return err
		}
		_, err = stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
			Durable: loadGroup, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 10000, AckWait: time.Minute,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *natsPeer) Producer(ctx context.Context, batch int) (load.Producer, error) {
	nc, js, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	n := &natsProducer{conn: nc, js: js, mode: p.mode}
	if p.mode.atomic && batch > 1 {
		return &natsBatcher{*n}, nil
	}
	return n, nil
}

// natsProducer publishes the messages of a batch at once and awaits all
// acknowledgements.
type natsProducer struct {
	conn    *nats.Conn
	js      jetstream.JetStream
	mode    natsMode
	futures []jetstream.PubAckFuture
}

func (n *natsProducer) Close() { n.conn.Close() }

func (n *natsProducer) Push(items []load.Slot, at int64) error {
	n.futures = n.futures[:0]
	for _, s := range items {
		f, err := n.js.PublishAsync(n.mode.subject(s.Partition), load.NewPayload(s, at))
		if err != nil {
			return err
		}
		n.futures = append(n.futures, f)
	}
	for _, f := range n.futures {
		select {
		case <-f.Ok():
		case err := <-f.Err():
			return err
		}
	}
	return nil
}

// natsBatcher publishes a batch as one atomic batch.
type natsBatcher struct{ natsProducer }

func (n *natsBatcher) Push(items []load.Slot, at int64) error {
	id := nuid.Next()
	for i, s := range items {
		m := &nats.Msg{Subject: n.mode.subject(s.Partition), Data: load.NewPayload(s, at), Header: nats.Header{
			"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {strconv.Itoa(i + 1)},
		}}
		if i < len(items)-1 {
			if err := n.conn.PublishMsg(m); err != nil {
				return err
			}
			continue
		}
		m.Header["Nats-Batch-Commit"] = []string{"1"}
		answer, err := n.conn.RequestMsg(m, client.CallLimit)
		if err != nil {
			return err
		}
		var ack struct {
			Count int             `json:"count"`
			Error json.RawMessage `json:"error"`
		}
		if err := json.Unmarshal(answer.Data, &ack); err != nil {
			return err
		}
		if ack.Error != nil || ack.Count != len(items) {
			return fmt.Errorf("a batch of %d messages was answered %s", len(items), answer.Data)
		}
	}
	return nil
}

// natsAhead is how many messages a consumer prefetches.
const natsAhead = 1000

func (p *natsPeer) Consumer(ctx context.Context, n int, how load.Consumption) (load.Consumer, error) {
	nc, js, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	c := &natsConsumer{conn: nc, batch: how.Batch, wait: max(how.Wait, 200*time.Millisecond), confirmed: p.mode.confirmed,
		arrived: make(chan jetstream.Msg, 2*natsAhead*natsStreams)}
	for stream := n; stream < p.mode.streams(); stream += how.Consumers {
		from, err := js.Consumer(ctx, streamName(stream), loadGroup)
		if err != nil {
			nc.Close()
			return nil, err
		}
		c.from = append(c.from, from)
	}
	if !c.confirmed {
		return c, nil
	}
	c.inbox = nc.NewInbox()
	if c.answers, err = nc.SubscribeSync(c.inbox); err != nil {
		nc.Close()
		return nil, err
	}
	return c, nil
}

// natsConsumer consumes from the streams assigned to it.
type natsConsumer struct {
	conn      *nats.Conn
	batch     int
	wait      time.Duration
	from      []jetstream.Consumer // prefetching begins with the first take
	arrived   chan jetstream.Msg
	taken     []jetstream.Msg
	confirmed bool
	inbox     string // where the server confirms
	answers   *nats.Subscription
}

// start begins prefetching.
func (c *natsConsumer) start() error {
	for _, from := range c.from {
		if _, err := from.Consume(func(m jetstream.Msg) { c.arrived <- m }, jetstream.PullMaxMessages(natsAhead)); err != nil {
			return err
		}
	}
	c.from = nil
	return nil
}

// ack acknowledges what was taken.
func (c *natsConsumer) ack() error {
	for _, m := range c.taken {
		if !c.confirmed {
			if err := m.Ack(); err != nil {
				return err
			}
			continue
		}
		if err := c.conn.PublishRequest(m.Reply(), c.inbox, []byte("+ACK")); err != nil {
			return err
		}
	}
	if !c.confirmed {
		return nil
	}
	for range c.taken {
		if _, err := c.answers.NextMsg(client.CallLimit); err != nil {
			return err
		}
	}
	return nil
}

// Settle waits until the server has read all acks.
func (c *natsConsumer) Settle() error { return c.conn.Flush() }

func (c *natsConsumer) Close() { c.conn.Close() }

func (c *natsConsumer) Take(in *load.Intake) error {
	if err := c.start(); err != nil {
		return err
	}
	began := in.Clock.Now()
	c.taken = c.taken[:0]
	select {
	case m := <-c.arrived:
		c.taken = append(c.taken, m)
	case <-time.After(c.wait):
		return nil
	}
	for more := true; more && len(c.taken) < c.batch; {
		select {
		case m := <-c.arrived:
			c.taken = append(c.taken, m)
		default:
			more = false
		}
	}
	in.Arrived(began)
	for _, m := range c.taken {
		if err := in.Message(m.Data()); err != nil {
			return err
		}
	}
	in.Flush()
	return c.ack()
}

// Audit reads the streams from their beginning.
func (p *natsPeer) Audit(ctx context.Context, _ int, message func([]byte) error) error {
	nc, js, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer nc.Close()
	for n := range p.mode.streams() {
		if err := auditStream(ctx, js, streamName(n), message); err != nil {
			return fmt.Errorf("stream %s: %w", streamName(n), err)
		}
	}
	return nil
}

func auditStream(ctx context.Context, js jetstream.JetStream, name string, message func([]byte) error) error {
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return err
	}
	left := stream.CachedInfo().State.Msgs
	if left == 0 {
		return nil
	}
	reader, err := js.OrderedConsumer(ctx, name, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverAllPolicy})
	if err != nil {
		return err
	}
	messages, err := reader.Messages(jetstream.PullMaxMessages(4 * natsAhead))
	if err != nil {
		return err
	}
	defer messages.Stop()
	for ; left > 0; left-- {
		m, err := messages.Next(jetstream.NextMaxWait(client.CallLimit))
		if err != nil {
			return errors.Join(err, ctx.Err())
		}
		if err := message(m.Data()); err != nil {
			return err
		}
	}
	return nil
}
