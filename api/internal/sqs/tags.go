package sqs

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"queend/api/internal/httpx"
)

const (
	maxTags           = 50
	maxTagKeyLength   = 128
	maxTagValueLength = 256
)

var errTagKey = invalidParameter.with("Tag keys must be between 1 and %d characters in length.", maxTagKeyLength)

func tagsIn(annotations map[string]string) (tags []pair) {
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		if key, ok := strings.CutPrefix(name, tagPrefix); ok {
			tags = append(tags, textPair(key, annotations[name]))
		}
	}
	return tags
}

// tag sets tags, and returns how many have changed.
func (e *queueEdit) tag(tags []pair) (changed int, err error) {
	annotations := e.QueueEdit.Annotations
	for _, t := range tags {
		switch {
		case !isTagKey(t.name):
			return 0, errTagKey
		case utf8.RuneCount(t.value) > maxTagValueLength:
			return 0, invalidParameter.with("Tag values must be between 0 and %d characters in length.", maxTagValueLength)
		case !isAllowed(t.name) || !isAllowed(t.value):
			return 0, invalidParameter.with("The tag '%s' contains invalid characters. "+allowedCharacters, t.name)
		}
		name := tagPrefix + string(t.name)
		if before, ok := annotations[name]; !ok || before != string(t.value) {
			annotations[name] = string(t.value)
			changed++
		}
	}
	if len(tagsIn(annotations)) > maxTags {
		return 0, invalidParameter.with("Too many tags added for queue %s.", e.Name)
	}
	return changed, nil
}

// countDetail returns the details of a change of tags for the audit trail.
func countDetail(name string, count int) map[string]any {
	if count == 0 {
		return nil
	}
	return map[string]any{name: count}
}

var _ = add("TagQueue", httpx.ReadWrite, tagQueue)

func tagQueue(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	if len(c.in.tags) == 0 {
		return missing("Tags")
	}
	if _, err := editOf(q).tag(c.in.tags); err != nil { // so that long texts are not read under the lock
		return err
	}
	return c.edit(q.Name, func(e *queueEdit) (map[string]any, error) {
		changed, err := e.tag(c.in.tags)
		return countDetail("tagsSet", changed), err
	})
}

var _ = add("UntagQueue", httpx.ReadWrite, untagQueue)

func untagQueue(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	if len(c.in.tagKeys) == 0 || slices.ContainsFunc(c.in.tagKeys, func(key []byte) bool { return !isTagKey(key) }) {
		return errTagKey
	}
	return c.edit(q.Name, func(e *queueEdit) (map[string]any, error) {
		for _, key := range c.in.tagKeys {
			e.annotate(tagPrefix+string(key), "")
		}
		return countDetail("tagsRemoved", len(e.queue.Annotations)-len(e.QueueEdit.Annotations)), nil
	})
}

func isTagKey(key []byte) bool { return len(key) > 0 && utf8.RuneCount(key) <= maxTagKeyLength }

var _ = add("ListQueueTags", httpx.ReadOnly, listQueueTags)

func listQueueTags(c *call) error {
	q, err := c.queue()
	if err == nil {
		c.out.pairs(tagsMap, tagsIn(q.Annotations))
	}
	return err
}
