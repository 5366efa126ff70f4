package sqs

import (
	"slices"
	"strconv"
)

// Bounds of what is decoded. No valid request reaches them.
const (
	maxRequestBytes = 8 << 20 // a byte of a message takes up to six in JSON
	maxListed       = 100     // elements of a list or a map
)

// input has the parameters of all actions. A value is nil if it is absent, and a number is kept as its text.
// Values may alias the request's body.
type input struct {
	action, version []byte // only in the Query protocol

	queueURL, queueName               []byte
	prefix, nextToken, maxResults     []byte
	maxMessages, waitSeconds, attempt []byte
	sourceARN, destinationARN         []byte
	perSecond, taskHandle, label      []byte

	attributes, tags                               []pair
	attributeNames, messageAttributeNames, tagKeys [][]byte
	systemAttributeNames, accounts, actionNames    [][]byte

	entry           // of an action on one message
	entries []entry // of an action on a batch
}

type pair struct{ name, value []byte }

// entry has the parameters that concern one message.
type entry struct {
	id                        []byte
	body, delay, group, dedup []byte
	messageAttributes, system []attribute
	handle, visibilitySeconds []byte

	failure error // the *fault for which the entry has no effect, or nil
}

// attribute is an attribute of a message as it was sent. binary is in base64.
type attribute struct{ name, dataType, text, binary []byte }

// scalar returns the field for a parameter that is a text or a number, or nil.
func (in *input) scalar(name []byte) *[]byte {
	switch string(name) {
	case "Action":
		return &in.action
	case "Version":
		return &in.version
	case "QueueUrl":
		return &in.queueURL
	case "QueueName":
		return &in.queueName
	case "QueueNamePrefix":
		return &in.prefix
	case "SourceArn":
		return &in.sourceARN
	case "DestinationArn":
		return &in.destinationARN
	case "MaxNumberOfMessagesPerSecond":
		return &in.perSecond
	case "TaskHandle":
		return &in.taskHandle
	case "ReceiveRequestAttemptId":
		return &in.attempt
	case "Label":
		return &in.label
	case "NextToken":
		return &in.nextToken
	case "MaxResults":
		return &in.maxResults
	case "MaxNumberOfMessages":
		return &in.maxMessages
	case "WaitTimeSeconds":
		return &in.waitSeconds
	}
	return in.entry.scalar(name)
}

func (e *entry) scalar(name []byte) *[]byte {
	switch string(name) {
	case "Id":
		return &e.id
	case "MessageBody":
		return &e.body
	case "DelaySeconds":
		return &e.delay
	case "MessageGroupId":
		return &e.group
	case "MessageDeduplicationId":
		return &e.dedup
	case "ReceiptHandle":
		return &e.handle
	case "VisibilityTimeout":
		return &e.visibilitySeconds
	}
	return nil
}

func (a *attribute) scalar(name []byte) *[]byte {
	switch string(name) {
	case "DataType":
		return &a.dataType
	case "StringValue":
		return &a.text
	case "BinaryValue":
		return &a.binary
	}
	return nil
}

// element returns the element i of a list, which it lengthens if necessary.
func element[T any](list *[]T, i int) (*T, error) {
	if i >= maxListed {
		if _, batch := any(list).(*[]entry); batch {
			return nil, tooManyEntries.with(tooManyEntriesText, "more than "+strconv.Itoa(maxListed))
		}
		return nil, invalidParameter.with("The elements of a list or a map are numbered from 1, and there may be at most %d.", maxListed)
	}
	if missing := i + 1 - len(*list); missing > 0 {
		*list = slices.Grow(*list, missing)[:i+1]
	}
	return &(*list)[i], nil
}

// limit is the range of a parameter that is a whole number.
type limit struct {
	name      string
	low, high int64
	reason    string // AWS words it differently for each parameter
}

// read returns the value of the parameter, or fallback if it is absent.
func (l *limit) read(text []byte, fallback int64) (int64, error) {
	if text == nil {
		return fallback, nil
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < l.low || n > l.high {
		return 0, invalidValue(l.name, text, l.reason)
	}
	return n, nil
}
