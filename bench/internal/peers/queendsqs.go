package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

const sqsName = "queend-sqs"

// queendSQS is the broker, used through the JSON protocol of the Amazon SQS API. Jobs go to a
// standard queue, and any other load to a FIFO queue with a message group for each partition.
type queendSQS struct{ *Queend }

func newQueendSQS(w *Factory, dir string, s load.Shape) (load.System, error) {
	s.Env = append(slices.Clone(s.Env), "QUEEN_SQS_ENABLED=true")
	q, err := makeQueend(w, dir, s)
	if err != nil {
		return nil, err
	}
	if !s.Jobs {
		q.queue += ".fifo"
	}
	return queendSQS{q}, nil
}

func (q queendSQS) Promise() string {
	return "through the SQS API, with the default attributes of a queue; " + q.Queend.Promise()
}

// sdkHead is the head of a request as boto3 sends it. The broker does not check the signature.
const sdkHead = "POST / HTTP/1.1\r\nHost: queend\r\nAccept-Encoding: identity\r\n" +
	"X-Amz-Target: AmazonSQS.%s\r\nContent-Type: application/x-amz-json-1.0\r\nx-amzn-query-mode: true\r\n" +
	"User-Agent: Boto3/1.43.107 md/Botocore#1.43.107 ua/2.1 os/linux#6.1.0 md/arch#x86_64 lang/python#3.12.15 " +
	"md/pyimpl#CPython m/D,N,Z,b,g cfg/retry-mode#legacy Botocore/1.43.107\r\nX-Amz-Date: 20260101T000000Z\r\n" +
	"Authorization: AWS4-HMAC-SHA256 Credential=bench/20260101/us-east-1/sqs/aws4_request, " +
	"SignedHeaders=content-type;host;x-amz-date;x-amz-target;x-amzn-query-mode, " +
	"Signature=0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\r\n" +
	"amz-sdk-invocation-id: 3f1c6a52-8d0e-4b7a-9c25-6e1f0b7d4a93\r\namz-sdk-request: attempt=1\r\nContent-Length: %d\r\n\r\n"

func appendSQSRequest(dst []byte, action string, body []byte) []byte {
	return append(fmt.Appendf(dst, sdkHead, action, len(body)), body...)
}

// urlField is the start of a request's body.
func (q queendSQS) urlField() string {
	return `{"QueueUrl":"http://queend/000000000000/` + q.queue + `",`
}

func (q queendSQS) Open(ctx context.Context, _ int) error {
	attributes := `{"FifoQueue":"true"}`
	if q.shape.Jobs {
		attributes = `{}`
	}
	c, err := q.process.Target.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	request := appendSQSRequest(nil, "CreateQueue", fmt.Appendf(nil, `{"QueueName":%q,"Attributes":%s}`, q.queue, attributes))
	return expectSQS(c, request, []byte(`"QueueUrl"`), 1)
}

// expectSQS sends a request whose response must contain word n times.
func expectSQS(c *client.Conn, request, word []byte, n int) error {
	_ = c.Net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the request
	status, body, err := c.RoundTrip(request)
	if err == nil && (status != 200 || bytes.Count(body, word) != n) {
		err = fmt.Errorf("a response must have %s %d times, and is %d: %.300s", word, n, status, body)
	}
	return err
}

func (q queendSQS) Audit(context.Context, int, func([]byte) error) error {
	return errors.New("the SQS API is measured only with consumers")
}

func (q queendSQS) Producer(ctx context.Context, _ int) (load.Producer, error) {
	c, err := q.process.Target.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return &sqsProducer{Conn: c, system: q, payload: q.shape.PayloadTemplate()}, nil
}

type sqsProducer struct {
	*client.Conn
	system                 queendSQS
	payload, body, request []byte
}

// The only characters of a payload that a JSON string must escape are its quotes.
var quote, escapedQuote = []byte(`"`), []byte(`\"`)

func (p *sqsProducer) Push(items []load.Slot, at int64) error {
	body := append(p.body[:0], p.system.urlField()+`"Entries":[`...)
	id, nowMS := []byte(load.IdHole), time.Now().UnixMilli()
	for i, s := range items {
		body = fmt.Appendf(body, `{"Id":"%d",`, i)
		if !p.system.shape.Jobs {
			p.system.ids.Put(id, s, nowMS)
			body = fmt.Appendf(body, `"MessageGroupId":"%s","MessageDeduplicationId":"%s",`, load.PartitionName(int(s.Partition)), id)
		}
		load.FillPayload(p.payload, s, at)
		body = fmt.Appendf(body, `"MessageBody":"%s"},`, bytes.ReplaceAll(p.payload, quote, escapedQuote))
	}
	p.body = append(body[:len(body)-1], "]}"...)
	p.request = appendSQSRequest(p.request[:0], "SendMessageBatch", p.body)
	return expectSQS(p.Conn, p.request, []byte(`"MessageId"`), len(items))
}

// Consumer receives and deletes in the same rhythm as a consumer of the broker's own API.
func (q queendSQS) Consumer(ctx context.Context, _ int, how load.Consumption) (load.Consumer, error) {
	c, err := q.dialConsumer(ctx, how)
	if err != nil {
		return nil, err
	}
	c.pop = appendSQSRequest(nil, "ReceiveMessage", fmt.Appendf(nil,
		`%s"MaxNumberOfMessages":%d,"WaitTimeSeconds":%.0f,"MessageSystemAttributeNames":["ApproximateReceiveCount"]}`,
		q.urlField(), how.Batch, math.Ceil(how.Wait.Seconds())))
	c.read = func(body []byte, in *load.Intake) (int, error) { return q.scan(c, body, in) }
	c.acked = countDeleted
	return c, nil
}

// countDeleted returns how many entries a response lists as successful, or 0 if any has failed.
func countDeleted(body []byte) int {
	if bytes.Contains(body, []byte(`"Code"`)) {
		return 0
	}
	return bytes.Count(body, []byte(`"Id"`))
}

var bodyKey, handleKey = []byte(`"Body":"`), []byte(`"ReceiptHandle":"`)

// scan checks the messages of a receive and builds the request that deletes them.
func (q queendSQS) scan(c *queendConsumer, body []byte, in *load.Intake) (n int, err error) {
	size := len(q.payload) + bytes.Count(q.payload, quote)
	c.body = append(c.body[:0], q.urlField()+`"Entries":[`...)
	for _, text := range bytes.Split(body, bodyKey)[1:] {
		handle, rest, ok := between(body, handleKey)
		if !ok || len(text) < size {
			return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
		}
		if err := in.Message(bytes.ReplaceAll(text[:size], escapedQuote, quote)); err != nil {
			return 0, err
		}
		c.body = fmt.Appendf(c.body, `{"Id":"%d","ReceiptHandle":"%s"},`, n, handle)
		body = rest
		n++
	}
	if n == 0 {
		return 0, fmt.Errorf("%w: %.300s", errAnswer, body)
	}
	c.body = append(c.body[:len(c.body)-1], "]}"...)
	c.ack = appendSQSRequest(c.ack[:0], "DeleteMessageBatch", c.body)
	return n, nil
}
