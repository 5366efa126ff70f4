package transfer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"time"
	"unique"

	"queend/client"
	"queend/internal/cli/remote"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/timer"
)

// message is an exported message as the broker imports it.
type message struct {
	client.Item
	OriginalID            string `json:"originalId,omitempty"`
	OriginalTransactionID string `json:"originalTransactionId,omitempty"`

	Offset    *int64   `json:"offset,omitempty"`
	Time      string   `json:"time,omitempty"`
	Done      []string `json:"done,omitempty"`
	Cancelled []string `json:"cancelled,omitempty"`
	OnlyGroup string   `json:"onlyGroup,omitempty"`
	Repeated  bool     `json:"repeated,omitempty"`
	Missed    bool     `json:"missed,omitempty"`
	Before    *int64   `json:"before,omitempty"`
	After     int64    `json:"after,omitempty"`

	Run json.RawMessage `json:"run,omitempty"`

	location string
	pushed   int64     // Time in microseconds, or 0
	expires  time.Time // zero if it has no lifetime
}

// messageResult is the broker's answer to a message.
type messageResult struct {
	Status, Error string
	Offset        *int64
	Copy, Removed bool
}

// seenID is the last message to be pushed with an id, among those that the export has had so far.
type seenID struct {
	pushed, offset int64 // pushed is 0 if they are not known
	partition      unique.Handle[string]
	isStored       bool // this run has stored the last line with the id
}

// importedPartition is how far the import has come in a partition.
type importedPartition struct {
	stored spans  // the exported messages that the partition has
	copies spans  // those of them that an import has written, and that it may therefore mark as done
	before *int64 // the first offset that this run has written
	after  int64  // the offset after the last copy
}

func (m *importer) partition(queue, name string) *importedPartition {
	at := partitionName{queue, name}
	if m.partitions[at] == nil {
		m.partitions[at] = &importedPartition{}
	}
	return m.partitions[at]
}

// addMessage adds a message to the batch.
func (m *importer) addMessage(v *exportLine, size int) error {
	if err := m.storeDeadLetters(); err != nil {
		return err
	}
	msg, err := m.messageOf(v)
	if err != nil {
		return err
	}
	if at := (partitionName{v.Queue, v.Partition}); at != m.current || m.ids == nil {
		if err := m.beginPartition(at); err != nil {
			return err
		}
	}
	id := m.hash(v.TransactionID)
	if m.hasSeen(id) {
		if err := m.push(); err != nil {
			return err
		}
		hasPlace := msg.Offset != nil && msg.Time != ""
		msg.Repeated = m.ids[id].isStored || hasPlace
	}
	m.ids[id] = m.lastWithID(jobNameOf(v), &msg, m.ids[id])
	m.batch, m.bytes = append(m.batch, msg), m.bytes+size
	if len(m.batch) >= remote.MaxPushItems || m.bytes >= remote.MaxPushBytes {
		return m.push()
	}
	return nil
}

// beginPartition keeps only the ids that the broker may compare with later ones. Unless the queue is parallel, it never
// searches a numbered partition for the ids of another.
func (m *importer) beginPartition(at partitionName) (err error) {
	if at.queue != m.current.queue || m.ids == nil {
		m.poolIDs = map[string]map[uint64]seenID{}
	}
	m.current, m.ids = at, map[uint64]seenID{}
	pool, shares := state.JobPool(at.partition)
	if !shares {
		return nil
	}
	if state.IsNumbered(at.partition) {
		shares, err = m.deliversJobs(at.queue)
	}
	if shares {
		if m.poolIDs[pool] == nil {
			m.poolIDs[pool] = m.ids
		}
		m.ids = m.poolIDs[pool]
	}
	return err
}

// deliversJobs asks the broker, because a queue that exists may keep a delivery that the export does not have.
func (m *importer) deliversJobs(queue string) (is bool, err error) {
	if m.parallel == nil {
		m.parallel = map[string]bool{}
	}
	if _, known := m.parallel[queue]; !known {
		m.parallel[queue], err = m.IsParallel(queue)
	}
	return m.parallel[queue], err
}

// hasSeen reports whether an id has occurred in the current partition or in its pool.
func (m *importer) hasSeen(id uint64) bool {
	_, seen := m.ids[id]
	if pool, is := state.JobPool(m.current.partition); is && !seen {
		_, seen = m.poolIDs[pool][id]
	}
	return seen
}

func (m *importer) messageOf(v *exportLine) (msg message, err error) {
	m.ahead.complete(v)
	msg = message{Offset: v.Offset, Done: v.Done, OnlyGroup: v.OnlyGroup, location: m.location}
	msg.Run = v.Run
	msg.OriginalID, msg.OriginalTransactionID, msg.Cancelled = v.OriginalID, v.OriginalTransactionID, v.Cancelled
	if pushed, valid := consume.ParseTime(v.Time); valid { // another tool may have written the line
		msg.Time, msg.pushed = v.Time, pushed
	}
	msg.Item = client.Item{
		Queue: v.Queue, Partition: v.Partition, TransactionID: v.TransactionID, Payload: m.withinDepth(v.Payload),
		Priority: v.Priority,
	}
	if len(v.Headers) > 0 {
		err = json.Unmarshal(v.Headers, &msg.Headers)
	}
	if v.ExpiresAt != "" && err == nil {
		msg.expires, err = timeOfMember("expiresAt", v.ExpiresAt)
	}
	return msg, err
}

// withinDepth wraps a payload that the broker would refuse. Earlier versions took those from timers (T28).
func (m *importer) withinDepth(payload []byte) json.RawMessage {
	if !timer.TooDeep(payload) {
		return payload
	}
	m.Note(`%s: the payload has more than %d levels, so it is imported as {"_raw_b64":"<its base64>"}`,
		m.location, timer.MaxDepth)
	return timer.Wrap(payload)
}

func (m *importer) hash(id string) uint64 { return maphash.String(m.seed, id) }

// push sends the batch and records the new offsets of its messages.
func (m *importer) push() error {
	if len(m.batch) == 0 {
		return nil
	}
	batch := m.batch
	m.batch, m.bytes = nil, 0
	at, err := m.limit.Send(len(batch), func(first, end int) error { return m.pushPart(batch[first:end]) })
	if err != nil {
		return located(batch[at].location, err)
	}
	return nil
}

func (m *importer) pushPart(batch []message) error {
	results, err := m.pushExpiring(batch)
	if err != nil {
		return err
	}
	if len(results) != len(batch) {
		return fmt.Errorf("%d answers to %d messages", len(results), len(batch))
	}
	for i := range results {
		m.recordResult(&batch[i], &results[i])
	}
	if m.undo != nil {
		return m.undo.checkTrail()
	}
	return nil
}

// send makes one request.
func (m *importer) send(batch []message) ([]messageResult, error) {
	body, err := exactBody(fmt.Appendf(nil, `{"purged":%v,"items":[`, m.purged), len(batch), func(i int) (any, []byte) {
		msg := batch[i]
		p := m.partition(msg.Queue, msg.Partition)
		msg.Payload, msg.Before, msg.After = noPayload, p.before, p.after
		if m.undo != nil {
			m.undo.identify(&msg)
		}
		return msg, batch[i].Payload
	})
	if err != nil {
		return nil, err
	}
	var reply struct {
		Results []messageResult
		Cursors int
	}
	ctx, cancel := m.Context(0)
	defer cancel()
	err = m.Post(ctx, "/internal/import/messages", body, &reply)
	m.created.Cursors += reply.Cursors
	m.earlyCursors += reply.Cursors
	return reply.Results, err
}

// recordResult counts the result of one message and maps its offset.
func (m *importer) recordResult(msg *message, res *messageResult) {
	m.statusCounts[res.Status]++
	if res.Error != "" {
		m.Note("%s: %s: not stored: %s", msg.location, msg.TransactionID, res.Error)
	}
	if res.Offset == nil || msg.Missed { // the offset of a missed one is not from the export
		return
	}
	p := m.partition(msg.Queue, msg.Partition)
	if msg.Offset != nil && *msg.Offset >= 0 {
		p.stored = append(p.stored, span{*msg.Offset, *res.Offset, 1}).mergeLast()
		if res.Copy {
			p.copies = append(p.copies, span{*msg.Offset, *res.Offset, 1}).mergeLast()
		}
	}
	if res.Copy {
		p.after = *res.Offset + 1
	}
	switch {
	case res.Status == "queued":
		p.before = cmp.Or(p.before, res.Offset)
		if m.current == (partitionName{msg.Queue, msg.Partition}) {
			id := m.hash(msg.TransactionID)
			seen := m.ids[id]
			seen.isStored = true
			m.ids[id] = seen
		}
	case res.Copy:
		m.resumed[msg.Queue] = true
		if res.Removed && m.purged {
			m.removed++
		}
	case res.Removed:
		m.removed++
	}
}
