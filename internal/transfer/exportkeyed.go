package transfer

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
	"queend/internal/state"
	"queend/internal/timer"
)

// A server that lacks one of the listings in this file answers 404, and has nothing to export.

// readTimers returns the lines of the pending timers of one queue, or of all if that is "". The
// timers of a queue are in the order in which they fire.
func (e *exporter) readTimers(queue string) (lines []exportLine, err error) {
	queues, err := e.timerQueues(queue)
	if err != nil {
		return nil, err
	}
	for _, name := range queues {
		first := len(lines)
		err := remote.EachPage(e.TimerPages(name), func(listed *client.Timer) error {
			if listed.Wakes { // see runs.go
				return nil
			}
			t, err := e.ReadTimer(name, listed.Key)
			if errors.Is(err, remote.ErrNotPending) {
				return nil // it has fired or was cancelled since
			} else if err != nil {
				return fmt.Errorf("timer %q of queue %q: %w", listed.Key, name, err)
			}
			if listed.Encrypted && !t.Encrypted { // the broker has decrypted it
				e.unprotected[name] = true
			}
			lines = append(lines, timerLine(&t))
			e.progress.Update("%d timers read", len(lines))
			return nil
		})
		if remote.HasStatus(err, http.StatusNotFound) && len(lines) == 0 {
			break
		} else if err != nil {
			return nil, err
		}
		// The times have a fixed width, and the stable sort keeps equal ones in the order of their keys.
		slices.SortStableFunc(lines[first:], func(a, b exportLine) int { return cmp.Compare(a.DeliverAt, b.DeliverAt) })
	}
	return lines, nil
}

// timerQueues returns the queues that have timers, or only one if that is not "". For a server that
// cannot list them, it returns those that may have timers.
func (e *exporter) timerQueues(only string) (names []string, err error) {
	queues, err := remote.Read(e.Remote, e.TimerQueues)
	if remote.HasStatus(err, http.StatusNotFound) {
		if only != "" {
			return []string{only}, nil
		}
		return e.queueNames()
	}
	for _, q := range queues {
		if only != "" && q.Queue != only {
			continue
		}
		names = append(names, q.Queue)
		if q.EncryptionEnabled {
			e.unprotected[q.Queue] = true
		}
	}
	return names, err
}

func timerLine(t *client.Timer) exportLine {
	v := exportLine{
		Kind: "timer", Queue: t.Queue, Key: t.Key, Partition: t.Partition, TransactionID: t.TransactionID, Payload: remote.JSONPayload(t.Payload),
		DeliverAt: t.DeliverAt, Cron: t.Cron, TimeZone: t.TimeZone, Encrypted: t.Encrypted,
		Priority: t.Priority, TTLSeconds: t.TTLSeconds, Follow: t.Follow,
	}
	if v.Payload == nil || timer.TooDeep(t.Payload) { // a reader of the line may have a limit too
		v.Payload, v.Base64 = nil, new(base64.StdEncoding.EncodeToString(t.Payload))
	}
	if len(t.Headers) > 0 {
		v.Headers, _ = json.Marshal(t.Headers) //nolint:errcheck // a map of strings can always be encoded
	}
	return v
}

// jobName is an id with the queue and the pool or partition in which it names a job.
type jobName struct{ queue, home, id string }

func jobNameOf(v *exportLine) jobName {
	return jobName{v.Queue, state.JobHome(cmp.Or(v.Partition, state.DefaultPartition)), v.TransactionID}
}

func (e *exporter) indexTimers(timers []exportLine) {
	e.scheduled = map[jobName][]*exportLine{}
	for i := range timers {
		if t := &timers[i]; t.Cron == "" && !t.Follow {
			e.scheduled[jobNameOf(t)] = append(e.scheduled[jobNameOf(t)], t)
		}
	}
}

// noteNamesake makes the timers with the id of a message follow it, if they are due after its dedup window. That window
// begins anew with an import, and would drop their jobs. Any later message with the id, such as their own, prevents it.
func (e *exporter) noteNamesake(message *exportLine) {
	name, window := jobNameOf(message), e.options.DedupWindowSeconds*state.Second
	if timers := e.scheduled[name]; len(timers) > 0 {
		e.scheduled[name] = slices.DeleteFunc(timers, func(t *exportLine) bool {
			t.Follow = window > 0 && microsOf(message.Time)+window < microsOf(t.DeliverAt)
			return !t.Follow
		})
	}
}

// writeTimers writes the lines of readTimers.
func (e *exporter) writeTimers(lines []exportLine) error {
	// Timers create a deleted queue encrypted if it was so before (T27). The importing broker knows
	// that only if the queue is there first.
	for _, queue := range slices.Sorted(maps.Keys(e.unprotected)) {
		line := exportLine{Kind: "queue", Queue: queue, Options: json.RawMessage(`{"encryptionEnabled":true}`), Merge: true}
		if err := e.line(line); err != nil {
			return err
		}
	}
	for i := range lines {
		if lines[i].Encrypted {
			e.ciphertexts++
		}
		if err := e.line(lines[i]); err != nil {
			return err
		}
	}
	e.timers = len(lines)
	return nil
}

// keyValues writes the live rows of the key-value store. It leaves out the permits of locks,
// because a token is a version, and versions do not survive an import.
func (e *exporter) keyValues() error {
	namespaces, err := remote.Read(e.Remote, e.KVNamespaces)
	if err != nil && !remote.HasStatus(err, http.StatusNotFound) {
		return err
	}
	for _, ns := range namespaces {
		if ns.Name == client.LockNamespace {
			e.hasPermits = true
			continue
		}
		err := remote.EachPage(e.KeyPages(ns.Name, ""), func(row *client.KVRow) error {
			e.keys++
			e.progress.Update("%d keys exported", e.keys)
			return e.line(exportLine{Kind: "kv", Namespace: ns.Name, Key: row.Key, Value: row.Value, ExpiresAt: row.ExpiresAt, Forever: row.ExpiresAt == ""})
		})
		if err != nil {
			return fmt.Errorf("namespace %q: %w", ns.Name, err)
		}
	}
	return nil
}

// noteKeyed counts the exported timers and keys, and warns about the data of that kind that an
// import will not restore. queue is the value of -queue.
func (e *exporter) noteKeyed(queue string) {
	if e.timers+e.keys > 0 {
		fmt.Fprintf(e.Stderr, "%s and %s exported\n", command.Count(e.timers, "timer"), command.Count(e.keys, "key"))
	}
	if e.ciphertexts > 0 {
		e.Note("the payloads of %s are ciphertext that the broker did not decrypt; an import into a queue that encrypts refuses them", command.Count(e.ciphertexts, "timer"))
	}
	if e.hasPermits {
		e.Note("the permits of locks were not exported, so every lock is free after an import")
	}
	e.noteMetadata(queue)
	e.noteStreams(queue)
}

func (e *exporter) noteMetadata(queue string) {
	for _, group := range e.groupNames {
		positions, err := remote.Request(e.Remote, e.Positions, group)
		if remote.HasStatus(err, http.StatusNotFound) || remote.HasStatus(err, http.StatusMethodNotAllowed) {
			return
		} else if err != nil {
			e.Note("the metadata of positions is not exported, and it is not known whether group %q has any: %v", group, err)
		} else if slices.ContainsFunc(positions, func(p client.GroupPosition) bool { return p.Metadata != "" && (queue == "" || p.Queue == queue) }) {
			e.Note("the metadata of the positions of group %q was not exported, but queend backup keeps it", group)
		}
	}
}

func (e *exporter) noteStreams(queue string) {
	var names []string
	err := remote.EachPage(e.StreamPage, func(q *client.StreamQuery) error {
		if queue == "" || queue == q.SourceQueue {
			names = append(names, q.Name)
		}
		return nil
	})
	if len(names) > 0 {
		e.Note("the state of stream queries was not exported, but queend backup keeps it: %s", command.Truncate(command.QuoteEach(names), 200))
	} else if err != nil && !remote.HasStatus(err, http.StatusNotFound) {
		e.Note("the state of stream queries is not exported, and it is not known whether there are any: %v", err)
	}
}
