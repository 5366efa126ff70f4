// Package keycheck detects a wrong or missing encryption key by decrypting a sample of the stored
// data at startup. The data directory does not record its keys. Sampling needs no new format, and
// a key can be dropped once its last message is deleted. Offloaded messages are left out (OS27).
package keycheck

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"queend"
	"queend/internal/base/encryption"
	"queend/internal/core/engine"
	"queend/internal/core/spool"
	"queend/internal/core/state"
	"queend/internal/core/store"
	"queend/internal/service/deadletter"
	"queend/internal/service/produce"
	"queend/internal/service/telemetry"
	"queend/segment"
)

// Bounds of a sample. Encrypted and other queues are sampled separately.
const (
	SamplePartitions   = 256
	sampleMessages     = 1024 // messages in the whole sample
	samplePerPartition = 32
	sampleBytes        = 64 << 20 // bytes of payload in the whole sample
)

type checker struct {
	*engine.Engine
	store *store.Store
	spool *spool.Spool
}

// Check runs at startup, before anything on disk changes. It fails only if encryption is required.
func Check(e *engine.Engine, st *store.Store, sp *spool.Spool) error {
	c := &checker{e, st, sp}
	where := c.sampleRows()
	if where == "" {
		where = c.sampleFiles()
	}
	switch {
	case where == "":
	case c.Config.EncryptionRequired:
		return fmt.Errorf("QUEEN_ENCRYPTION_REQUIRED is set, but %w (found in %s)", c.Keys.KeyError(), where)
	default:
		c.Keys.NoteUndecryptable(where)
	}
	return nil
}

// sampleFiles names the first stored message that does not decrypt, or returns "".
func (c *checker) sampleFiles() (where string) {
	wanted := c.Config.EncryptionKey != nil
	for _, q := range c.State.Queues {
		wanted = wanted || q.Options.EncryptionEnabled
	}
	if !wanted {
		return "" // a broker that does not use encryption starts without these reads
	}
	if where = c.sampleQueues(true); where == "" {
		where = c.sampleQueues(false) // the option may have been switched off since
	}
	if where == "" {
		where = c.sampleSpool()
	}
	return where
}

// sampleQueues samples either the encrypted queues, traces, timers and the spool of a cluster, or the
// other queues. It names the first message that does not decrypt, or returns "".
func (c *checker) sampleQueues(encrypting bool) (where string) {
	parts := c.chooseSample(encrypting)
	budget := sampleBytes
	for _, p := range parts {
		count := min(sampleMessages/len(parts), samplePerPartition)
		for i := range evenly(int64(p.End-p.LocalStart()), int64(count)) {
			off := p.LocalStart() + queend.Offset(i)
			v := c.store.View(p, off, 1)
			msgs, err := v.Read(0)
			v.Release()
			if err != nil { // Damage must not prevent the start.
				c.Config.Log.Warn("a message could not be read to check the encryption key", "error", err)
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

// chooseSample puts the partitions with the oldest and newest message first, because keys change
// over time.
func (c *checker) chooseSample(encrypting bool) []*state.Partition {
	var all []*state.Partition
	var oldest, newest *state.Partition
	_, setAside := c.State.SpoolPartitions() // these often failed because of their key, so they are left out
	for p := range c.State.Partitions.All() {
		if p.LocalStart() >= p.End || p == setAside || p.Queue.Name == state.HistoryQueue || (p.Queue.Options.EncryptionEnabled || p.Queue.IsInternal()) != encrypting {
			continue
		}
		all = append(all, p)
		if oldest == nil || oldestBound(p) < oldestBound(oldest) {
			oldest = p
		}
		if newest == nil || p.LastPush > newest.LastPush {
			newest = p
		}
	}
	if len(all) == 0 {
		return nil
	}
	chosen := slices.Compact([]*state.Partition{oldest, newest})
	for i := range evenly(int64(len(all)), SamplePartitions) {
		if p := all[i]; p != oldest && p != newest {
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// oldestBound bounds the oldest timestamp of a nonempty partition from above, without a read.
func oldestBound(p *state.Partition) int64 {
	_, latest := p.TimestampBounds(p.LocalStart())
	return latest
}

// describeMessageAt names a message for an operator.
func describeMessageAt(p *state.Partition, off queend.Offset) string {
	switch {
	case p.Queue.Name == state.TracesQueue:
		return "a trace"
	case p.Queue.Name == state.SpoolQueue:
		return "a spooled push"
	case p.Queue.Name == state.TimersQueue:
		return "a timer"
	case p == p.Queue.DeadLetterPartition:
		return fmt.Sprintf("a dead letter of queue %q", p.Queue.Name)
	}
	return fmt.Sprintf("queue %q, partition %q, offset %d", p.Queue.Name, p.Name, off)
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

// decrypts reports whether the keys decrypt every part of m that the broker encrypted.
func (c *checker) decrypts(p *state.Partition, m *segment.Message) bool {
	if p.Queue.Name == state.SpoolQueue {
		rec, err := spool.Decode(m.Payload)
		if err != nil {
			return true // not a key problem
		}
		m = &rec.Message
	}
	if !encryption.EncryptedByBroker(m) {
		return true
	}
	stored := m.Payload
	switch {
	case p.Queue.Name == state.TracesQueue:
		var tr telemetry.Trace
		if telemetry.DecodeTrace(&tr, stored) != nil {
			return true // not a key problem
		}
		stored = tr.Data
	case p.Queue.Name == state.TimersQueue:
		body, err := produce.DecodeTimerBody(m)
		if err != nil || c.State.TimerBodies[p.ID] == 0 {
			return true // a partition that no timer needs stays for a while
		}
		stored = body.Payload
	case p == p.Queue.DeadLetterPartition:
		var body deadletter.Body
		if c.State.DeadLetters[m.ID] == nil || body.Decode(stored) != nil {
			return true // a deleted dead letter stays in the partition for a while
		}
		if encryption.IsEnvelope([]byte(c.Keys.DecryptText(body.Text))) {
			return false // the error text may have another key than the payload
		}
		stored = body.Payload
	}
	_, decrypted := c.Keys.Decrypt(stored)
	return decrypted
}

// sampleSpool checks the undrained records of the first and last spool file.
func (c *checker) sampleSpool() (where string) {
	files, err := c.spool.Files()
	files = slices.DeleteFunc(files, func(n uint64) bool { return n < c.State.SpoolPosition.File })
	for i := range evenly(int64(len(files)), 2) {
		path, from := c.spool.Path(files[i]), spool.ResumeOffset(c.State.SpoolPosition, files[i])
		err = errors.Join(err, spool.Read(path, func(at int64, _ []byte, rec *spool.Record) {
			if where != "" || rec == nil || at < from || !rec.Message.Encrypted {
				return
			}
			if _, decrypted := c.Keys.Decrypt(rec.Message.Payload); !decrypted {
				where = fmt.Sprintf("a spooled push to queue %q", rec.Queue)
			}
		}))
	}
	if err != nil {
		c.Config.Log.Warn("the spool could not be read to check the encryption key", "error", err)
	}
	return where
}
