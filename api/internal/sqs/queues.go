package sqs

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"queend/api/internal/httpx"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/store"
)

// completedRetentionSeconds is an option of a new queue that no attribute sets (SQ14).
const completedRetentionSeconds = 60

// queueName returns the queue that QueueUrl names, or else the path (SQ3, SQ6).
func (c *call) queueName() (string, error) {
	if len(c.in.queueURL) > 0 {
		return queueOfURL(c.in.queueURL), nil
	}
	if path := c.Ctx.URI().PathOriginal(); queuePath.Match(path) {
		return queueOfURL(path), nil
	}
	return "", missing("QueueUrl")
}

// queue returns the queue of the request, if it exists and the caller may use it.
func (c *call) queue() (queue, error) {
	name, err := c.queueName()
	if err != nil {
		return queue{}, err
	}
	return c.queueNamed(name)
}

func (c *call) queueNamed(name string) (queue, error) {
	if !c.MayUse(name) {
		return queue{}, httpx.ErrResponded
	}
	setup, err := c.Broker.Admin.Setup(c.Tenant, name)
	return queue{&setup}, err
}

// edit changes a queue that exists. change runs under the state lock, and returns the details for the audit trail,
// which are empty if nothing changes.
func (c *call) edit(name string, change func(e *queueEdit) (details map[string]any, err error)) error {
	return c.Broker.Admin.EditQueue(c.ctx, c.Tenant, name, func(present *admin.QueueSetup) (admin.QueueEdit, error) {
		if present == nil {
			return admin.QueueEdit{}, errNoSuchQueue
		}
		e := editOf(queue{present})
		details, err := change(e)
		if len(details) > 0 {
			c.change = &httpx.Change{Action: "queue.configure", Queue: name, Details: details}
		}
		return e.QueueEdit, err
	})
}

var _ = add("CreateQueue", httpx.ReadWrite, createQueue)

// createQueue follows SQ12 to SQ14.
func createQueue(c *call) error {
	q := queue{&admin.QueueSetup{Name: string(c.in.queueName)}}
	if err := c.checkNewName(q); err != nil {
		return err
	}
	if !c.MayUse(q.Name) {
		return httpx.ErrResponded
	}
	wanted, err := c.assignments(q)
	if err != nil {
		return err
	}
	e, canEncrypt := editOf(q), c.Broker.Engine.Keys.HasKey
	if _, err := e.tag(c.in.tags); err != nil {
		return err
	}
	err = c.Broker.Admin.EditQueue(c.ctx, c.Tenant, q.Name, func(present *admin.QueueSetup) (admin.QueueEdit, error) {
		if present != nil && !present.Blank {
			return admin.QueueEdit{}, queue{present}.checkEqual(wanted)
		}
		e.setDefaults(canEncrypt)
		if present == nil { // an existing queue may have producers that rely on its window
			e.setDedupWindow()
		}
		details := map[string]any{"created": present == nil}
		for _, a := range wanted {
			e.assign(a)
			details[a.name] = httpx.ShortDetail(a.value)
		}
		c.change = &httpx.Change{Action: "queue.configure", Queue: q.Name, Details: details}
		return e.QueueEdit, nil
	})
	c.out.text("QueueUrl", c.endpoint().url(q.Name))
	return err
}

func (c *call) checkNewName(q queue) error {
	asksFIFO := slices.ContainsFunc(c.in.attributes, func(p pair) bool {
		return string(bytes.TrimSpace(p.name)) == fifoQueue.name && bytes.EqualFold(p.value, []byte("true"))
	})
	switch name := c.in.queueName; {
	case name == nil:
		return missing("QueueName")
	case asksFIFO && (!q.isFIFO() || len(name) > maxNameLength || !isName(name[:len(name)-len(fifoSuffix)])):
		return invalidParameter.with("The name of a FIFO queue can only include alphanumeric characters, hyphens, or " +
			"underscores, must end with .fifo suffix and be 1 to 80 in length.")
	case !asksFIFO && q.isFIFO():
		return invalidParameter.with("A queue whose name ends with .fifo needs the attribute FifoQueue with the value true.")
	case !asksFIFO && !isName(name):
		return invalidParameter.with("Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	}
	return nil
}

// setDefaults gives the queue the options of a new one.
func (e *queueEdit) setDefaults(canEncrypt bool) {
	e.option("completedRetentionSeconds", completedRetentionSeconds)
	if canEncrypt {
		e.toggle("encryptionEnabled", true) // SQS encrypts by default (SQ48)
	}
	e.Unordered = !e.isFIFO()
	for _, a := range []*queueAttribute{visibilityTimeout, retentionPeriod} {
		e.assign(assignment{a, a.fallback})
	}
}

// setDedupWindow matters only to producers on queend's own API.
func (e *queueEdit) setDedupWindow() {
	if e.isFIFO() {
		e.option("dedupWindowSeconds", dedupSeconds)
	} else {
		e.option("dedupWindowSeconds", 0)
	}
}

func (q queue) checkEqual(wanted []assignment) error {
	for _, a := range wanted {
		if q.value(a.queueAttribute) != a.value {
			return queueExists.with("A queue already exists with the same name and a different value for attribute %s", a.name)
		}
	}
	return nil
}

var _ = add("SetQueueAttributes", httpx.ReadWrite, setQueueAttributes)

func setQueueAttributes(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	wanted, err := c.assignments(q)
	if err != nil {
		return err
	}
	now := c.Clock().Wall(c.Clock().Now())
	return c.edit(q.Name, func(e *queueEdit) (map[string]any, error) {
		details := map[string]any{}
		for _, a := range wanted {
			if e.value(a.queueAttribute) != a.value {
				e.assign(a)
				e.annotate(modifiedAnnotation, formatInt(now/state.Second))
				details[a.name] = httpx.ShortDetail(a.value)
			}
		}
		return details, nil
	})
}

var _ = add("GetQueueAttributes", httpx.ReadOnly, getQueueAttributes)

const countPrefix = "ApproximateNumberOfMessages"

// getQueueAttributes follows SQ16.
func getQueueAttributes(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	var counts [3]int64
	if slices.ContainsFunc(c.in.attributeNames, func(name []byte) bool { return isAll(name) || bytes.HasPrefix(name, []byte(countPrefix)) }) {
		if counts, err = c.count(q); err != nil {
			return err
		}
	}
	created := q.Created / state.Second
	modified, err := strconv.ParseInt(q.Annotations[modifiedAnnotation], 10, 64)
	if err != nil {
		modified = created
	}
	all := []pair{
		textPair("QueueArn", c.endpoint().arn(q.Name)), textPair(countPrefix, formatInt(counts[0])),
		textPair(countPrefix+"NotVisible", formatInt(counts[1])), textPair(countPrefix+"Delayed", formatInt(counts[2])),
		textPair("CreatedTimestamp", formatInt(created)), textPair("LastModifiedTimestamp", formatInt(modified)),
	}
	for _, a := range queueAttributes {
		if !a.fifoOnly || q.isFIFO() {
			all = append(all, textPair(a.name, q.value(a)))
		}
	}
	for _, name := range c.in.attributeNames {
		if !isAll(name) && !slices.ContainsFunc(all, func(p pair) bool { return bytes.Equal(p.name, name) }) {
			return unknownAttribute(name)
		}
	}
	c.out.pairs(attributesMap, slices.DeleteFunc(all, func(p pair) bool {
		return len(p.value) == 0 || !slices.ContainsFunc(c.in.attributeNames, func(name []byte) bool { return isAll(name) || bytes.Equal(name, p.name) })
	}))
	return nil
}

func isAll(name []byte) bool { return string(name) == "All" }

func textPair(name, value string) pair { return pair{[]byte(name), []byte(value)} }

// count returns how many messages are visible, in flight and delayed.
func (c *call) count(q queue) (counts [3]int64, err error) {
	d, err := c.Broker.Query.ScanDepth(c.ctx, c.Tenant, q.Name, new(state.QueueMode), store.Page{}, nil)
	if err != nil {
		return counts, err
	}
	timers, err := c.Broker.Timers.Count(c.ctx, c.Tenant, q.Name, "")
	return [...]int64{d.Ready, d.Processing, d.Delayed + int64(timers)}, err
}

var _ = add("GetQueueUrl", httpx.AnyRole, getQueueURL)

func getQueueURL(c *call) error {
	if len(c.in.queueName) == 0 {
		return missing("QueueName")
	}
	q, err := c.queueNamed(string(c.in.queueName))
	if err == nil {
		c.out.text("QueueUrl", c.endpoint().url(q.Name))
	}
	return err
}

var _ = add("ListQueues", httpx.ReadOnly, listQueues)

func listQueues(c *call) error {
	prefix := string(c.in.prefix)
	return c.listPage("QueueUrls", false, func(q queue) bool { return strings.HasPrefix(q.Name, prefix) })
}

var _ = add("ListDeadLetterSourceQueues", httpx.ReadOnly, listSourceQueues)

func listSourceQueues(c *call) error {
	target, err := c.queue()
	if err != nil {
		return err
	}
	return c.listPage("queueUrls", true, func(q queue) bool { return q.redrivePolicy().target() == target.Name })
}

var pageLimit = limit{"MaxResults", 1, 1000, "MaxResults must be an integer between 1 and 1000."}

// listPage writes the URLs of the queues that match (SQ17). The token for the next page is the last name.
func (c *call) listPage(member string, evenIfEmpty bool, matches func(queue) bool) error {
	most, err := pageLimit.read(c.in.maxResults, pageLimit.high)
	if err != nil {
		return err
	}
	after, err := base64.RawURLEncoding.AppendDecode(nil, c.in.nextToken)
	if err != nil {
		return invalidParameter.with("Invalid NextToken value.")
	}
	var names []string
	more := false
	for setup := range c.Broker.Admin.Setups(c.ctx, c.Tenant) {
		if setup.Name > string(after) && matches(queue{&setup}) {
			if more = int64(len(names)) == most; more {
				break
			}
			names = append(names, setup.Name)
		}
	}
	if e := c.endpoint(); len(names) > 0 || evenIfEmpty {
		c.out.list(member, "QueueUrl", len(names), func(i int) { c.out.value([]byte(e.url(names[i]))) })
	}
	if more && c.in.maxResults != nil {
		c.out.text("NextToken", base64.RawURLEncoding.EncodeToString([]byte(names[len(names)-1])))
	}
	return nil
}
