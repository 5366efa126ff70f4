package broker

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"queend"
	"queend/segment"
)

// The data directory does not record which keys it needs. The broker finds a
// wrong or missing key by trying to decrypt what is stored: a sample at the
// start, and everything that is read later. That needs no new format, and a key
// stops being needed when the last message encrypted with it is deleted.

// Bounds of the sample, which is taken once of the queues that encrypt and once
// of the others.
const (
	samplePartitions   = 256
	sampleMessages     = 1024     // of all these partitions
	samplePerPartition = 32       // when they are few
	sampleBytes        = 64 << 20 // of payloads
)

type keyChecker struct {
	*engine
	store *storage
	spool *spool
}

// checkStoredKeys decrypts a sample of the stored messages. It runs during boot,
// before anything is changed on disk.
func checkStoredKeys(e *engine, st *storage, sp *spool) error {
	c := &keyChecker{e, st, sp}
	wanted := c.cfg.EncryptionKey != nil
	for _, q := range c.state.queues {
		wanted = wanted || q.options.EncryptionEnabled
	}
	if !wanted {
		return nil // a broker that does not use encryption starts without these reads
	}
	where := c.sampleQueues(true)
	if where == "" {
		where = c.sampleQueues(false) // the option may have been switched off since
	}
	if where == "" {
		where = c.sampleSpool()
	}
	switch {
	case where == "":
	case c.cfg.EncryptionRequired:
		return fmt.Errorf("QUEEN_ENCRYPTION_REQUIRED is set, but %w (found in %s)", c.keys.keyError(), where)
	default:
		c.keys.noteUndecryptable(where)
	}
	return nil
}

// sampleQueues looks at the queues that encrypt, and the traces, or at the
// others. It names the first message that does not decrypt, or returns "".
func (c *keyChecker) sampleQueues(encrypting bool) (where string) {
	parts := c.chooseSample(encrypting)
	budget := sampleBytes
	for _, p := range parts {
		count := min(sampleMessages/len(parts), samplePerPartition)
		for i := range evenly(int64(p.end-p.start), int64(count)) {
			off := p.start + queend.Offset(i)
			v := c.store.viewSpan(p, off, 1)
			msgs, err := v.read(0)
			v.release()
			if err != nil { // damage does not keep the broker from starting
				c.cfg.Log.Warn("a message could not be read to check the encryption key", "error", err)
				break
			}
			for k := range msgs {
				if !c.decrypts(p, &msgs[k]) {
					return describeMessageAt(p, off)
				}
				if budget -= len(msgs[k].Payload); budget < 0 {
					return ""
				}
			}
		}
	}
	return ""
}

// chooseSample returns the partitions to look at. Keys change with time, so the
// ones with the oldest and the newest message come first.
func (c *keyChecker) chooseSample(encrypting bool) []*partition {
	var all []*partition
	var oldest, newest *partition
	for p := range c.state.partitions.all() {
		if p.empty() || p.queue.name == historyQueue || (p.queue.options.EncryptionEnabled || p.queue.name == tracesQueue) != encrypting {
			continue
		}
		all = append(all, p)
		if oldest == nil || oldestBound(p) < oldestBound(oldest) {
			oldest = p
		}
		if newest == nil || p.lastPush > newest.lastPush {
			newest = p
		}
	}
	if len(all) == 0 {
		return nil
	}
	chosen := slices.Compact([]*partition{oldest, newest})
	for i := range evenly(int64(len(all)), samplePartitions) {
		if p := all[i]; p != oldest && p != newest {
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// oldestBound is a stamp at or after that of the first retained message, known
// without reading the disk. The partition must not be empty.
func oldestBound(p *partition) int64 {
	if p.inTail(p.start) {
		return p.tail.timeAt(p.start)
	}
	return p.runs()[p.runs().At(p.start)].LastTime
}

// describeMessageAt names a message for an operator.
func describeMessageAt(p *partition, off queend.Offset) string {
	switch {
	case p.queue.name == tracesQueue:
		return "a trace"
	case p == p.queue.deadLetterPartition:
		return fmt.Sprintf("a dead letter of queue %q", p.queue.name)
	}
	return fmt.Sprintf("queue %q, partition %q, offset %d", p.queue.name, p.name, off)
}

// evenly yields at most count numbers below n, evenly spaced. The first and the
// last come before the others.
func evenly(n, count int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		count = min(count, n)
		if count == 0 || !yield(0) {
			return
		}
		for i := count - 1; i > 0; i-- {
			if !yield(i * (n - 1) / (count - 1)) {
				return
			}
		}
	}
}

// decrypts reports whether the keys open all that the broker has encrypted of a
// stored message of p.
func (c *keyChecker) decrypts(p *partition, m *segment.Message) bool {
	if !encryptedByBroker(m) {
		return true
	}
	stored := m.Payload
	switch {
	case p.queue.name == tracesQueue:
		var tr Trace
		if decodeTrace(&tr, stored) != nil {
			return true // not a matter of keys
		}
		stored = tr.Data
	case p == p.queue.deadLetterPartition:
		var body deadLetterBody
		if c.state.deadLetters[m.ID] == nil || body.decode(stored) != nil {
			return true // deleted letters stay in the partition for a while
		}
		if isEnvelope([]byte(c.keys.decryptText(body.text))) {
			return false // filed under another key than the message was pushed with
		}
		stored = body.payload
	}
	_, decrypted := c.keys.decryptPayload(stored)
	return decrypted
}

// sampleSpool looks at what is not drained of the first and the last spool file.
func (c *keyChecker) sampleSpool() (where string) {
	files, err := c.spool.files()
	files = slices.DeleteFunc(files, func(n uint64) bool { return n < c.state.spoolPosition.file })
	for i := range evenly(int64(len(files)), 2) {
		path, from := c.spool.path(files[i]), resumeOffset(c.state.spoolPosition, files[i])
		err = errors.Join(err, readSpool(path, func(at int64, _ []byte, rec *spooled) {
			if where != "" || rec == nil || at < from || !rec.m.Encrypted {
				return
			}
			if _, decrypted := c.keys.decryptPayload(rec.m.Payload); !decrypted {
				where = fmt.Sprintf("a spooled push to queue %q", rec.queue)
			}
		}))
	}
	if err != nil {
		c.cfg.Log.Warn("the spool could not be read to check the encryption key", "error", err)
	}
	return where
}
