package sqs

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"queend/internal/queue/admin"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// queue is a queue as SQS sees it.
type queue struct{ *admin.QueueSetup }

const fifoSuffix = header.FIFOSuffix

func (q queue) isFIFO() bool { return strings.HasSuffix(q.Name, fifoSuffix) }

// An attribute that no queue option holds is the annotation of its name after ownPrefix. These are the others.
const (
	ownPrefix          = "sqs."
	modifiedAnnotation = ownPrefix + "LastModifiedTimestamp"
	targetAnnotation   = ownPrefix + "deadLetterTargetArn"
	receivesAnnotation = ownPrefix + "maxReceiveCount"
	tagPrefix          = ownPrefix + "tag."
)

// queueAttribute is an attribute that a client can set (SQ12).
type queueAttribute struct {
	name      string
	fallback  string   // its default; "" means that it is shown only if it is set
	low, high int64    // the range of a number
	words     []string // or else the allowed values
	fifoOnly  bool
	// problem is set for a JSON document. It says why one is invalid, or returns "".
	problem func(text []byte) string

	// These replace the annotation. get may return "" to fall back on it.
	get func(q queue) string
	set func(e *queueEdit, value string)
}

var booleans = []string{"true", "false"}

var (
	visibilityTimeout = &queueAttribute{
		name: "VisibilityTimeout", fallback: "30", high: maxVisibilitySeconds,
		// On queend's own API, a leaseTime of 0 means 60 s.
		get: func(q queue) string {
			switch {
			case q.Options.LeaseTime > 0:
				return formatInt(min(q.Options.LeaseTime, maxVisibilitySeconds))
			case q.Annotations[ownPrefix+"VisibilityTimeout"] == "0":
				return "0"
			}
			return "60"
		},
		set: func(e *queueEdit, value string) {
			e.option("leaseTime", parseInt(value))
			if value != "0" {
				value = ""
			}
			e.annotate(ownPrefix+"VisibilityTimeout", value)
		},
	}
	// On a standard queue the delay is only a default, which a message may replace.
	delaySeconds = &queueAttribute{
		name: "DelaySeconds", fallback: "0", high: maxDelaySeconds,
		get: func(q queue) string {
			if q.isFIFO() {
				return formatInt(q.Options.DelayedProcessing)
			}
			return ""
		},
		set: func(e *queueEdit, value string) {
			if e.isFIFO() {
				e.option("delayedProcessing", parseInt(value))
			} else {
				e.annotate(ownPrefix+"DelaySeconds", value)
			}
		},
	}
	retentionPeriod = &queueAttribute{
		name: "MessageRetentionPeriod", fallback: "345600", low: 60, high: maxRetentionSeconds,
		get: func(q queue) string {
			if !q.Options.RetentionEnabled || q.Options.RetentionSeconds <= 0 {
				return formatInt(maxRetentionSeconds) // SQS has no value for "forever"
			}
			return formatInt(q.Options.RetentionSeconds)
		},
		set: func(e *queueEdit, value string) {
			e.option("retentionSeconds", parseInt(value))
			e.toggle("retentionEnabled", true)
		},
	}
	waitTimeSeconds    = &queueAttribute{name: "ReceiveMessageWaitTimeSeconds", fallback: "0", high: maxWaitSeconds}
	maximumMessageSize = &queueAttribute{name: "MaximumMessageSize", fallback: "1048576", low: 1024, high: maxMessageBytes}
	contentBased       = &queueAttribute{name: "ContentBasedDeduplication", fallback: "false", words: booleans, fifoOnly: true}
	deduplicationScope = &queueAttribute{name: "DeduplicationScope", fallback: "queue", words: []string{"queue", "messageGroup"}, fifoOnly: true}
	throughputLimit    = &queueAttribute{name: "FifoThroughputLimit", fallback: "perQueue", words: []string{"perQueue", "perMessageGroupId"}, fifoOnly: true}
	fifoQueue          = &queueAttribute{name: "FifoQueue", fallback: "true", words: booleans, fifoOnly: true, set: func(*queueEdit, string) {}}
	redriveAttribute   = &queueAttribute{
		name: "RedrivePolicy",
		get:  func(q queue) string { return q.redrivePolicy().String() },
		set: func(e *queueEdit, value string) {
			policy, _ := parseRedrivePolicy([]byte(value)) // it was checked before
			e.annotate(targetAnnotation, policy.ARN)
			e.annotate(receivesAnnotation, strings.TrimLeft(formatInt(policy.MaxReceives), "0"))
		},
	}
	redriveAllow = &queueAttribute{name: "RedriveAllowPolicy", problem: allowPolicyProblem}
	accessPolicy = &queueAttribute{name: "Policy", problem: accessPolicyProblem}
)

const (
	maxRetentionSeconds = 1_209_600
	maxTextBytes        = 20 << 10 // of an attribute that is a text or a document
)

// queueAttributes has all of them.
var queueAttributes = []*queueAttribute{
	visibilityTimeout, maximumMessageSize, retentionPeriod, delaySeconds, waitTimeSeconds, redriveAttribute,
	fifoQueue, contentBased, deduplicationScope, throughputLimit,
	redriveAllow, accessPolicy, managedEncryption, kmsKey,
	{name: "KmsDataKeyReusePeriodSeconds", low: 60, high: 86_400},
}

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }

func parseInt(text string) int64 { return countIn([]byte(text)) }

// attributeNamed returns nil unless the queue has such an attribute.
func (q queue) attributeNamed(name []byte) *queueAttribute {
	i := slices.IndexFunc(queueAttributes, func(a *queueAttribute) bool { return a.name == string(name) })
	if i < 0 || queueAttributes[i].fifoOnly && !q.isFIFO() {
		return nil
	}
	return queueAttributes[i]
}

func (q queue) value(a *queueAttribute) string {
	if a.get != nil {
		if value := a.get(q); value != "" {
			return value
		}
	}
	if stored := q.Annotations[ownPrefix+a.name]; stored != "" {
		if value, err := a.check(stored); err == nil { // an import can store anything
			return value
		}
	}
	return a.fallback
}

func (q queue) number(a *queueAttribute) int64 { return parseInt(q.value(a)) }
func (q queue) dedupsByContent() bool          { return q.value(contentBased) == "true" }
func (q queue) dedupsByGroup() bool            { return q.value(deduplicationScope) == "messageGroup" }

func unknownAttribute(name []byte) error {
	return invalidAttributeName.with("Unknown Attribute %s.", name)
}

// assignment is a valid value for an attribute, spelled as the queue will show it.
type assignment struct {
	*queueAttribute
	value string
}

// assignments checks the attributes of the request for a queue, of which it needs only the name.
func (c *call) assignments(q queue) ([]assignment, error) {
	all := make([]assignment, len(c.in.attributes))
	for i, p := range c.in.attributes {
		p.name = bytes.TrimSpace(p.name)
		a := q.attributeNamed(p.name)
		var value string
		var err error
		switch name := string(p.name); {
		case a == nil && (name == deduplicationScope.name || name == throughputLimit.name):
			err = invalidAttributeName.with("You can specify the %s only when FifoQueue is set to true.", name)
		case a == nil:
			err = unknownAttribute(p.name)
		case a == redriveAttribute:
			value, err = c.checkRedrivePolicy(q, p.value)
		case a == accessPolicy:
			value, err = c.checkAccessPolicy(p.value)
		default:
			value, err = a.check(string(p.value))
		}
		if err != nil {
			return nil, err
		}
		all[i] = assignment{a, value}
	}
	return all, c.checkEncryption(all)
}

func (a *queueAttribute) check(value string) (string, error) {
	switch {
	case a.high > 0:
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < a.low || n > a.high {
			return "", a.invalid("Must be an integer from " + formatInt(a.low) + " to " + formatInt(a.high) + ".")
		}
		return formatInt(n), nil
	case a == fifoQueue && !strings.EqualFold(value, "true"):
		return "", a.invalid("Modifying queue type is not supported.")
	case a.words != nil:
		i := slices.IndexFunc(a.words, func(word string) bool { return strings.EqualFold(word, value) })
		if i < 0 {
			return "", a.invalid("Must be " + strings.Join(a.words, " or ") + ".")
		}
		return a.words[i], nil
	case len(value) > maxTextBytes || !isAllowed([]byte(value)):
		return "", a.invalid("Must be a text of at most 20 KiB.")
	case a.problem != nil && value != "":
		return a.checkDocument([]byte(value))
	}
	return value, nil
}

// checkDocument returns a JSON document without white space, as SQS shows it.
func (a *queueAttribute) checkDocument(text []byte) (string, error) {
	var compact bytes.Buffer
	if json.Compact(&compact, text) != nil {
		return "", a.invalid("Must be JSON.")
	}
	if problem := a.problem(text); problem != "" {
		return "", a.invalid(problem)
	}
	return compact.String(), nil
}

func (a *queueAttribute) invalid(reason string) error {
	return invalidAttributeValue.with("Invalid value for the parameter %s. Reason: %s", a.name, reason)
}

// queueEdit collects the changes of a queue.
type queueEdit struct {
	queue
	admin.QueueEdit
}

func editOf(q queue) *queueEdit {
	e := &queueEdit{queue: q}
	e.QueueEdit.Annotations = make(map[string]string, len(q.Annotations))
	maps.Copy(e.QueueEdit.Annotations, q.Annotations)
	return e
}

func (e *queueEdit) option(name string, value int64) {
	e.Settings = append(e.Settings, state.Setting{Name: name, Int: value})
}

func (e *queueEdit) toggle(name string, on bool) {
	e.Settings = append(e.Settings, state.Setting{Name: name, Bool: on})
}

// annotate sets an annotation. "" removes it.
func (e *queueEdit) annotate(name, value string) {
	if value == "" {
		delete(e.QueueEdit.Annotations, name)
	} else {
		e.QueueEdit.Annotations[name] = value
	}
}

func (e *queueEdit) assign(a assignment) {
	if a.set != nil {
		a.set(e, a.value)
	} else {
		e.annotate(ownPrefix+a.name, a.value)
	}
}
