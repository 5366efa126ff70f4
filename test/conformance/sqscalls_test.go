package conformance

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"gotest.tools/v3/assert"
)

// sqsClient is the AWS SDK, pointed at the broker of a test. It reads no environment and no file.
type sqsClient struct {
	*env
	sdk *sqs.Client
}

func (e *env) sqs() sqsClient { return e.sqsAs(aws.Credentials{AccessKeyID: "any"}) }

func (e *env) sqsAs(credentials aws.Credentials) sqsClient {
	credentials.SecretAccessKey = "any"
	return sqsClient{e, sqs.New(sqs.Options{
		BaseEndpoint: &e.base, Region: "eu-west-1", HTTPClient: httpClient, Retryer: aws.NopRetryer{},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return credentials, nil }),
	})}
}

// failsWith checks the error code that the SDK reports.
func (e *env) failsWith(code string, err error) {
	e.Helper()
	failure, ok := errors.AsType[smithy.APIError](err)
	if !ok || strings.TrimPrefix(failure.ErrorCode(), "AWS.SimpleQueueService.") != code {
		e.Fatalf("got %v, want the code %s", err, code)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func textMap(pairs []string) map[string]string {
	all := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		all[pair[0]] = pair[1]
	}
	return all
}

// sqsQueue is a queue that a test uses through the SDK.
type sqsQueue struct {
	sqsClient
	name string
	url  *string
}

// tryCreate calls CreateQueue. attributes are names and values.
func (c sqsClient) tryCreate(name string, attributes ...string) (sqsQueue, error) {
	out, err := c.sdk.CreateQueue(c.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: textMap(attributes)})
	if err != nil {
		return sqsQueue{}, err
	}
	return sqsQueue{c, name, out.QueueUrl}, nil
}

func (c sqsClient) create(name string, attributes ...string) sqsQueue {
	c.Helper()
	q, err := c.tryCreate(name, attributes...)
	assert.NilError(c.T, err)
	return q
}

func (c sqsClient) standard(attributes ...string) sqsQueue {
	c.Helper()
	return c.create(c.queue(), attributes...)
}

// fifo creates a FIFO queue that makes deduplication ids from the bodies.
func (c sqsClient) fifo(attributes ...string) sqsQueue {
	c.Helper()
	return c.create(c.queue()+".fifo", append([]string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}, attributes...)...)
}

// at addresses a queue without a request.
func (c sqsClient) at(name string) sqsQueue {
	return sqsQueue{c, name, new(c.base + "/000000000000/" + seg(name))}
}

func (c sqsClient) list(in sqs.ListQueuesInput) (names []string, next *string) {
	c.Helper()
	out, err := c.sdk.ListQueues(c.Context(), &in)
	assert.NilError(c.T, err)
	for _, url := range out.QueueUrls {
		names = append(names, path.Base(url))
	}
	return names, out.NextToken
}

func (q sqsQueue) attributes() map[string]string {
	q.Helper()
	out, err := q.sdk.GetQueueAttributes(q.Context(), &sqs.GetQueueAttributesInput{QueueUrl: q.url, AttributeNames: []types.QueueAttributeName{"All"}})
	assert.NilError(q.T, err)
	return out.Attributes
}

// shows checks attributes, given as names and values.
func (q sqsQueue) shows(pairs ...string) {
	q.Helper()
	got := q.attributes()
	for name, value := range textMap(pairs) {
		assert.Equal(q.T, got[name], value, name)
	}
}

func (q sqsQueue) counts(visible, inFlight, delayed string) {
	q.Helper()
	const count = "ApproximateNumberOfMessages"
	q.shows(count, visible, count+"NotVisible", inFlight, count+"Delayed", delayed)
}

func (q sqsQueue) set(pairs ...string) error {
	return errorOf(q.sdk.SetQueueAttributes(q.Context(), &sqs.SetQueueAttributesInput{QueueUrl: q.url, Attributes: textMap(pairs)}))
}

func (q sqsQueue) arn() string { return "arn:aws:sqs:eu-west-1:000000000000:" + q.name }

// policy returns a RedrivePolicy with this queue as the target.
func (q sqsQueue) policy(receives string) string {
	return `{"deadLetterTargetArn":"` + q.arn() + `","maxReceiveCount":` + receives + `}`
}

func (q sqsQueue) purge() error {
	return errorOf(q.sdk.PurgeQueue(q.Context(), &sqs.PurgeQueueInput{QueueUrl: q.url}))
}

func (q sqsQueue) drop() error {
	return errorOf(q.sdk.DeleteQueue(q.Context(), &sqs.DeleteQueueInput{QueueUrl: q.url}))
}

func (q sqsQueue) trySend(in sqs.SendMessageInput) (*sqs.SendMessageOutput, error) {
	in.QueueUrl, in.MessageBody = q.url, cmp.Or(in.MessageBody, new("x"))
	return q.sdk.SendMessage(q.Context(), &in)
}

func (q sqsQueue) sendOne(in sqs.SendMessageInput) *sqs.SendMessageOutput {
	q.Helper()
	out, err := q.trySend(in)
	assert.NilError(q.T, err)
	return out
}

// send sends each body by itself. group may be "".
func (q sqsQueue) send(group string, bodies ...string) {
	q.Helper()
	for _, body := range bodies {
		in := sqs.SendMessageInput{MessageBody: &body}
		if group != "" {
			in.MessageGroupId = &group
		}
		q.sendOne(in)
	}
}

// receiveWith receives, and checks the bodies. On a standard queue their order does not count.
func (q sqsQueue) receiveWith(in sqs.ReceiveMessageInput, bodies ...string) []types.Message {
	q.Helper()
	in.QueueUrl = q.url
	out, err := q.sdk.ReceiveMessage(q.Context(), &in)
	assert.NilError(q.T, err)
	if !strings.HasSuffix(q.name, ".fifo") {
		slices.SortFunc(out.Messages, func(a, b types.Message) int { return slices.Index(bodies, *a.Body) - slices.Index(bodies, *b.Body) })
	}
	var got []string
	for _, m := range out.Messages {
		got = append(got, *m.Body)
	}
	assert.DeepEqual(q.T, got, bodies)
	return out.Messages
}

// receive asks for ten messages with all their attributes.
func (q sqsQueue) receive(bodies ...string) []types.Message {
	q.Helper()
	return q.receiveWith(sqs.ReceiveMessageInput{
		MaxNumberOfMessages: 10, MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	}, bodies...)
}

func (q sqsQueue) tryDelete(m types.Message) error {
	return errorOf(q.sdk.DeleteMessage(q.Context(), &sqs.DeleteMessageInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle}))
}

func (q sqsQueue) delete(messages ...types.Message) {
	q.Helper()
	for _, m := range messages {
		assert.NilError(q.T, q.tryDelete(m))
	}
}

func (q sqsQueue) tryHide(m types.Message, seconds int32) error {
	return errorOf(q.sdk.ChangeMessageVisibility(q.Context(),
		&sqs.ChangeMessageVisibilityInput{QueueUrl: q.url, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: seconds}))
}

// expire ends the timeouts of messages.
func (q sqsQueue) expire(messages ...types.Message) {
	q.Helper()
	for _, m := range messages {
		assert.NilError(q.T, q.tryHide(m, 0))
	}
}

// sqsRaw sends a request that is not in the OpenAPI document, and checks the status and parts of the response.
func (e *env) sqsRaw(method, path, body string, status int, parts ...string) (string, http.Header) {
	e.Helper()
	got := e.undocumented(method, path, body).want(status)
	for _, part := range parts {
		assert.Assert(e.T, strings.Contains(string(got.body), part), "%s has no %s", got.body, part)
	}
	return string(got.body), got.header
}
