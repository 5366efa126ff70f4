package ephemeral

import (
	"errors"
	"slices"

	"queend/api/internal/httpx"
)

// Unknown names are ignored, except for those here. A request that has one would otherwise succeed with another
// group, partition or bound than its sender meant.

const (
	durableGroup = "consumerGroup"
	useGroup     = "ephemeral queues call it group"
)

var optionNames = []string{"maxBytes", "maxLength", "policy", "ttlSeconds", "leaseSeconds", "retryLimit", "windowBuffer"}

// groupParam returns the parameter group, or "" if it is absent.
func groupParam(q *httpx.Query) string {
	if q.Has(durableGroup) {
		q.Reject(durableGroup, useGroup)
	}
	return optionalParam(q, "group")
}

// refuseDurableParams refuses what only a pop of a durable queue can do.
func refuseDurableParams(q *httpx.Query) {
	if q.Has("where") {
		q.Reject("where", "ephemeral queues have no filters")
	}
	if q.Has("leaseSeconds") {
		q.Reject("leaseSeconds", "it is an option of the queue; set it with configure")
	}
}

func (ephemeralAckBody) Refusal(key string) error {
	if key == durableGroup {
		return errors.New(key + ": " + useGroup)
	}
	return nil
}

func (ephemeralAck) Refusal(key string) error {
	if key == durableGroup || key == "group" {
		return errors.New(key + " cannot be set for one ack; put group beside acks")
	}
	return nil
}

func (ephemeralConfigureBody) Refusal(key string) error {
	if slices.Contains(optionNames, key) {
		return errors.New(key + " belongs in options")
	}
	return nil
}

func (ephemeralPushBody) Refusal(key string) error { return refuseOption(key) }

func (ephemeralItem) Refusal(key string) error {
	if key == "queue" || key == "partition" {
		return errors.New(key + " cannot be set for one message; put it beside messages")
	}
	return refuseOption(key)
}

func refuseOption(key string) error {
	if slices.Contains(optionNames, key) {
		return errors.New(key + " is an option of the queue; set it with POST /api/v1/ephemeral/configure")
	}
	return nil
}
