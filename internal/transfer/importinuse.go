package transfer

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
	"queend/internal/state"
)

// An import must not cost a queue in use its pending messages or timers, unless it has -overwrite.

// hasNewerSettings reports whether a queue was configured after the export. Only -deleted says so.
func (m *importer) hasNewerSettings(queue string) bool {
	return m.used[queue] != nil && m.deleted && !m.overwrite
}

// usedQueue returns a queue as the import first found it, or nil if it had neither messages nor groups.
func (m *importer) usedQueue(name string) (*client.QueueDetail, error) {
	if q, known := m.used[name]; known {
		return q, nil
	}
	q, err := remote.Request(m.Remote, m.Queue, name)
	if errors.Is(err, client.ErrNotFound) {
		m.used[name] = nil
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if m.groupStarts == nil {
		if err := m.readGroupStarts(); err != nil {
			return nil, err
		}
	}
	m.used[name], q.Partitions = nil, nil
	if q.Totals.Total > 0 || m.groupStarts[name] != nil {
		m.used[name] = &q
	}
	return m.used[name], nil
}

func (m *importer) readGroupStarts() error {
	groups, err := remote.Read(m.Remote, m.Groups)
	m.groupStarts = map[string]map[string]string{}
	for i := range groups {
		g := &groups[i]
		if m.groupStarts[g.QueueName] == nil {
			m.groupStarts[g.QueueName] = map[string]string{}
		}
		m.groupStarts[g.QueueName][g.Name] = wire.OrZero(g.SubscriptionTimestamp)
	}
	return err
}

// keepSettings changes the line of a queue and its options, so that they keep its newer settings. It returns the
// names of the options that were set on the queue in use and stay as they are.
func (m *importer) keepSettings(v *exportLine, options map[string]json.RawMessage) (kept []string, err error) {
	q := m.used[v.Queue]
	if q == nil || m.overwrite || v.Merge {
		return nil, nil
	}
	var own map[string]json.RawMessage
	if err := json.Unmarshal(q.Options, &own); err != nil {
		return nil, err
	}
	newer := m.hasNewerSettings(v.Queue)
	if !newer && !reflect.DeepEqual(own, options) {
		m.Note("queue %q is in use, and gets the options of the export", v.Queue)
		return nil, nil
	}
	var differing []string
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if !wasSet(name, own[name]) || isDerived(v.Queue, name, own[name]) {
			continue
		}
		if string(own[name]) != string(options[name]) {
			differing = append(differing, name)
		} else if m.marks.partial {
			continue // the groups come last then, so it may have to be held
		}
		options[name], kept = own[name], append(kept, name)
	}
	if !newer {
		return kept, nil
	}
	if len(differing) > 0 {
		m.Note("queue %q is in use and keeps its own %s%s",
			v.Queue, strings.Join(differing, ", "), m.advise("; -overwrite takes the export's"))
	}
	if v.Annotations != nil {
		maps.Copy(v.Annotations, q.Annotations)
	}
	v.Namespace, v.Task = cmp.Or(v.Namespace, q.Namespace), cmp.Or(v.Task, q.Task)
	v.Options, err = json.Marshal(options)
	return kept, err
}

// notePlaintext warns if the export encrypts a queue that has been in use without encryption.
func (m *importer) notePlaintext(queue string, options map[string]json.RawMessage) error {
	q := m.used[queue]
	if q == nil || q.Totals.Total == 0 || string(options["encryptionEnabled"]) != "true" {
		return nil
	}
	var own struct{ EncryptionEnabled bool }
	err := json.Unmarshal(q.Options, &own)
	if err == nil && !own.EncryptionEnabled {
		m.Note("queue %q has stored %s without encryption, and only later ones are encrypted",
			queue, command.Count(int(q.Totals.Total), "message"))
	}
	return err
}

// wasSet reports whether an option has a value that no new queue has.
func wasSet(name string, value json.RawMessage) bool {
	if _, known := state.OptionNamed(name); !known {
		return false
	}
	for _, options := range []state.Options{state.DefaultOptions(), state.ImplicitOptions()} {
		for _, o := range (&state.QueueSet{Options: options}).Values([]state.Setting{{Name: name}}) {
			forms := []string{strconv.FormatInt(o.Int, 10), strconv.FormatBool(o.Bool), strconv.Quote(o.Text)}
			if o.Name == name && slices.Contains(forms, string(value)) {
				return false
			}
		}
	}
	return true
}

// isDerived reports whether an option has the value that a queue takes from its name when a push creates it.
func isDerived(queue, name string, value json.RawMessage) bool {
	part := slices.Index([]string{"namespace", "task"}, name)
	parts := strings.Split(queue, ".")
	if part < 0 || part >= len(parts) {
		return false
	}
	var text string
	err := json.Unmarshal(value, &text)
	return err == nil && text == parts[part]
}

// removalOptions are the options by which a queue removes messages that are not consumed.
type removalOptions struct {
	RetentionEnabled                     bool
	RetentionSeconds, MaxWaitTimeSeconds int64
	MaxMessages, MaxBytes                int64
	Overflow                             string
}

// maxAge returns the age in seconds at which a message is removed.
func (o *removalOptions) maxAge() float64 {
	age := cmp.Or(o.MaxWaitTimeSeconds, math.MaxInt64)
	if o.RetentionEnabled && o.RetentionSeconds > 0 {
		age = min(age, o.RetentionSeconds)
	}
	return float64(age)
}

// checkRemoval fails if the options of a line would at once remove pending messages from a queue that was in use.
func (m *importer) checkRemoval(v *exportLine) error {
	if m.used[v.Queue] == nil || m.overwrite {
		return nil
	}
	var before, o removalOptions
	q, err := remote.Request(m.Remote, m.Queue, v.Queue)
	if err := cmp.Or(err, json.Unmarshal(v.Options, &o), json.Unmarshal(m.used[v.Queue].Options, &before)); err != nil {
		return err
	}
	backlog := q.Totals.Pending + q.Totals.Processing
	bytes := q.RetainedBytes / max(q.Totals.Total, 1) * backlog
	tooMany := backlog > cmp.Or(o.MaxMessages, backlog) || bytes > cmp.Or(o.MaxBytes, bytes)
	tooOld := false
	if o.maxAge() < before.maxAge() && backlog > 0 {
		age, err := m.backlogAge(&q)
		if err != nil {
			return err
		}
		tooOld = age > o.maxAge()
	}
	if tooOld || (tooMany && o.Overflow == "dropOldest") {
		return errors.New("its retention or its limits would now remove pending messages; " +
			"repeat the import when the groups have caught up" + m.advise(", or with -overwrite"))
	}
	return nil
}

// backlogAge returns the age in seconds of the oldest message that a group waits for. Without groups, any counts.
func (m *importer) backlogAge(q *client.QueueDetail) (age float64, err error) {
	groups, err := remote.Read(m.Remote, m.Groups)
	groups = slices.DeleteFunc(groups, func(g client.Group) bool { return g.QueueName != q.Name })
	for i := range groups {
		age = max(age, groups[i].MaxTimeLag)
	}
	for _, p := range q.Partitions {
		if len(groups) == 0 && p.OldestMessage != nil && err == nil {
			var oldest time.Time
			oldest, err = timeOfMember("oldestMessage", *p.OldestMessage)
			age = max(age, time.Since(oldest).Seconds())
		}
	}
	return age, err
}

// flowKeyName identifies a key of a flow policy.
type flowKeyName struct{ queue, group, key string }

// keepsFlow reports whether a group has a newer flow policy, and notes which of its keys have overrides.
func (m *importer) keepsFlow(v *exportLine) (bool, error) {
	if !m.hasNewerSettings(v.Queue) {
		return false, nil
	}
	s := client.Subscription{Queue: v.Queue, Group: v.Group}
	f, err := remote.Request(m.Remote, m.Flow, s)
	if err != nil || !f.Exists() {
		return false, err
	}
	if !reflect.DeepEqual(f.FlowPolicy, *v.Policy) {
		m.Note("group %q keeps its own flow policy on queue %q%s",
			v.Group, v.Queue, m.advise("; -overwrite takes the export's"))
	}
	return true, remote.EachPage(m.FlowKeyPages(s, nil), func(k *client.FlowKey) error {
		m.overridden[flowKeyName{v.Queue, v.Group, k.Key}] = k.Override != nil
		return nil
	})
}

// knowsTimer reports whether the broker has a timer with the key of an exported one, or has fired that one.
func (m *importer) knowsTimer(t *dueTimer) (bool, error) {
	queue := t.op.Queue
	if m.pendingTimers[queue] == nil && !m.overwrite {
		m.pendingTimers[queue] = map[string]bool{}
		err := remote.EachPage(m.TimerPages(queue), func(listed *client.Timer) error {
			m.pendingTimers[queue][listed.Key] = true
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	if m.pendingTimers[queue][t.op.Key] {
		return true, nil
	}
	used, err := m.usedQueue(queue)
	if used == nil || t.op.Cron != "" || time.Until(t.due) > 0 {
		return false, err
	}
	return m.hasFired(t)
}

// hasFired searches for the message of an overdue timer, which the dedup window may have forgotten. An older message
// with its transaction id does not count, although its copy is new.
func (m *importer) hasFired(t *dueTimer) (bool, error) {
	query := url.Values{
		"queue": {t.op.Queue}, "transactionId": {t.op.TransactionID}, "from": {t.due.UTC().Format(time.RFC3339Nano)},
	}
	partition := cmp.Or(t.op.Partition, state.DefaultPartition)
	for {
		var page struct {
			Messages []struct {
				TransactionID, Partition string
				Offset                   int64
			}
			NextAfter string
		}
		ctx, cancel := m.Context(0)
		err := m.Get(ctx, "/api/v1/messages", query, &page)
		cancel()
		for _, found := range page.Messages {
			pool, _ := state.JobPool(found.Partition)
			inPlace := found.Partition == partition || pool == state.PoolName(partition)
			isCopy := m.partition(t.op.Queue, found.Partition).copies.hasTarget(found.Offset)
			if found.TransactionID == t.op.TransactionID && inPlace && !isCopy {
				return true, nil
			}
		}
		if err != nil || page.NextAfter == "" {
			return false, err
		}
		query.Set("after", page.NextAfter)
	}
}
