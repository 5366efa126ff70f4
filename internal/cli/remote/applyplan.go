package remote

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"queend/client"
	"queend/internal/state"
	"queend/internal/timer/crontab"
)

// step is one request that brings the broker closer to the file, as -json prints it.
type step struct {
	Action  string `json:"action"` // "create", "change", "remove" or actionClaim
	Kind    string `json:"kind"`   // "queue", "group", "flow", "override" or "timer"
	Queue   string `json:"queue"`
	Group   string `json:"group,omitempty"`
	Key     string `json:"key,omitempty"` // of an override or a timer
	Line    int    `json:"line"`
	Text    string `json:"text"`    // what follows the action in a sentence
	Removes bool   `json:"removes"` // it may remove messages, so it needs consent
	DryRun  bool   `json:"dryRun"`

	send func(context.Context) error
}

// actionClaim marks a timer as that of apply, although it already matches the file. That is no difference.
const actionClaim = "claim"

// done returns the past tense of the action.
func (s *step) done() string { return strings.TrimSuffix(s.Action, "e") + "ed" }

// planner compares a file with the broker. It only reads, and makes dry runs.
type planner struct {
	*Remote
	groups map[client.Subscription]client.Group
	steps  []step
}

// plannedQueue is what the groups and timers of a queue need to know about it.
type plannedQueue struct {
	name    string
	exists  bool
	stored  int64   // its messages
	options options // as they will be
	current options // as they are while its groups are created

	listsDefault bool   // the file creates its default group
	heir         string // the group that an earlier step gives the place of that
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// planSetup returns the steps that make the broker match a file, in the order in which to take them.
func (r *Remote) planSetup(s *setup, prune bool) ([]step, error) {
	groups, err := Read(r, r.Groups)
	if err != nil {
		return nil, err
	}
	p := &planner{Remote: r, groups: map[client.Subscription]client.Group{}}
	for _, g := range groups {
		p.groups[client.Subscription{Queue: g.QueueName, Group: g.Name}] = g
	}
	for _, name := range sortedKeys(s.Queues) {
		if err := p.queue(name, s.Queues[name]); err != nil {
			return nil, err
		}
	}
	err = p.omittedTimers(s, prune) // last, so that a renamed timer is not lost if the new one is refused
	return p.steps, err
}

func (p *planner) add(exists bool, s step, send func(context.Context) error) {
	s.Action = "create"
	if exists {
		s.Action = "change"
	}
	s.send = send
	p.steps = append(p.steps, s)
}

func (p *planner) queue(name string, want *queueSetup) error {
	first := len(p.steps)
	q := &plannedQueue{name: name, listsDefault: want.createsDefaultGroup()}
	if err := p.options(q, want); err != nil {
		return atLine(want.line, "queue %q: %w", name, err)
	}
	configures := len(p.steps) > first
	for _, group := range groupOrder(q, want) {
		g := want.Groups[group]
		at := client.Subscription{Queue: name, Group: group}
		if err := p.group(q, at, g); err != nil {
			return atLine(g.line, "%s: %w", groupName(at), err)
		}
		if err := p.flow(q, at, g.Flow); err != nil {
			return atLine(g.Flow.line, "flow policy of %s: %w", groupName(at), err)
		}
	}
	if configures && q.exists { // retention could otherwise remove what a new group has yet to read
		configure := p.steps[first]
		p.steps = append(slices.Delete(p.steps, first, first+1), configure)
	}
	for _, key := range sortedKeys(want.Timers) {
		if err := p.timer(q, key, *want.Timers[key]); err != nil {
			return atLine(want.Timers[key].line, "timer %q of queue %q: %w", key, name, err)
		}
	}
	return nil
}

// options plans the queue itself, and fills in q.
func (p *planner) options(q *plannedQueue, want *queueSetup) error {
	detail, err := Request(p.Remote, p.QueueSummary, q.name)
	if err == nil {
		q.exists = true
		q.stored = detail.Totals.Total
		q.current, err = optionsAndLabels(&detail)
		q.options = q.current
	}
	if err != nil && !lacksResource(err) {
		return err
	}
	if isFalse(want.Create) {
		return nil
	}
	config := client.QueueConfig{Queue: q.name, Options: want.Options, Preset: want.Preset, Merge: true, DryRun: true}
	change, err := (&configureOptions{Remote: p.Remote}).configure(config, q.options)
	if err != nil {
		return err
	}
	q.options = change.Options
	if q.exists && len(change.Changed) == 0 {
		return nil
	}
	for _, warning := range change.Warnings {
		p.Note("queue %q: %s", q.name, warning)
	}
	config.DryRun = false
	removals := change.removals()
	text := strings.TrimPrefix(change.describe("", "", ""), " ") + removals
	s := step{Kind: "queue", Queue: q.name, Line: want.line, Text: text, Removes: removals != ""}
	p.add(q.exists, s, func(ctx context.Context) error { return errorOf(p.Configure(ctx, config)) })
	return nil
}

func errorOf[T any](_ T, err error) error { return err }

func optionsAndLabels(q *client.QueueDetail) (options, error) {
	o, err := decodeOptions(q.Options)
	if err != nil {
		return nil, err
	}
	all := options{"namespace": q.Namespace, "task": q.Task}
	maps.Copy(all, o)
	return all, nil
}

func groupName(at client.Subscription) string {
	return fmt.Sprintf("group %q on queue %q", at.Group, at.Queue)
}

// group plans a new group or a new filter. Neither moves a cursor.
func (p *planner) group(q *plannedQueue, at client.Subscription, want *groupSetup) error {
	const remedy = "; change the file, or delete the group and its position with queend group delete"
	have, exists := p.groups[at]
	switch {
	case isFalse(want.Create):
		return nil
	case isTrue(want.Conflation) && q.options.areForJobs():
		return errors.New(`conflation needs an order, but the queue's delivery is "parallel"`)
	case !exists:
		return p.newGroup(q, at, want)
	case want.Conflation != nil && *want.Conflation != have.Conflation:
		return fmt.Errorf("it exists with conflation %t, which cannot be changed%s", have.Conflation, remedy)
	case want.Where == "" || sameFilter(want.Where, string(have.WhereConditions)):
		return nil
	case have.Where == "":
		return errors.New("it exists without a filter, and cannot get one" + remedy)
	}
	text := fmt.Sprintf("%s: filter from %s to %s", groupName(at), have.Where, want.Where)
	s := step{Kind: "group", Queue: at.Queue, Group: at.Group, Line: want.line, Text: text}
	if q.stored > 0 {
		s.Removes = true
		s.Text += ", so that the group skips the waiting messages that do not match"
	}
	p.add(true, s, func(ctx context.Context) error { return p.SetFilter(ctx, at, want.Where) })
	return p.checkFilter(at.Queue, want.Where)
}

// farFuture stands for the moment of a registration, because the broker moves the start of a group in the mode
// "new" back to its own clock.
const farFuture = "2200-01-01T00:00:00Z"

func (p *planner) newGroup(q *plannedQueue, at client.Subscription, want *groupSetup) error {
	g := client.ImportedGroup{Name: at.Group, Start: want.Start, Conflation: isTrue(want.Conflation), Where: want.Where}
	if want.Start == startNew {
		g.Mode = "new"
		g.Start = farFuture
	}
	text := fmt.Sprintf("%s: start %s", groupName(at), cmp.Or(want.Start, startOldest))
	if g.Conflation {
		text += ", conflation"
	}
	if g.Where != "" {
		text += ", filter " + g.Where
	}
	var removals string
	if q.stored > 0 {
		removals = cmp.Or(removalsBy(want, q.options), removalsBy(want, q.current))
	}
	s := step{
		Kind: "group", Queue: at.Queue, Group: at.Group, Line: want.line,
		Text: text + removals, Removes: removals != "",
	}
	if err := p.checkFilter(at.Queue, g.Where); err != nil {
		return err
	}
	in, takesOver, err := p.groupImport(q, g)
	if takesOver {
		s.Text, s.Removes = groupName(at)+": takes over the position of the default group", false
	}
	p.add(false, s, func(ctx context.Context) error { return errorOf(p.Import(ctx, in)) })
	return err
}

// removalsBy returns the end of a sentence about the stored messages that a new group may expose to removal, or "".
func removalsBy(g *groupSetup, o options) string {
	removesConsumed := hasRetention(o) && o.number("completedRetentionSeconds") > 0
	limited := o.number("maxMessages") > 0 || o.number("maxBytes") > 0
	skips := g.Start != "" || g.Where != "" || isTrue(g.Conflation)
	switch {
	case skips && removesConsumed:
		return ", so that the broker may remove earlier messages as consumed"
	case g.Start != startNew && limited && dropsOldest(o):
		return ", so that the broker removes the oldest messages if its backlog is over the limit"
	}
	return ""
}

func sameFilter(a, b string) bool {
	first, errFirst := parseFilter(a)
	second, errSecond := parseFilter(b)
	return errFirst == nil && errSecond == nil && first.Canonical() == second.Canonical()
}

// checkFilter has the broker parse a filter, because only it knows its limits.
func (p *planner) checkFilter(queue, filter string) error {
	if filter == "" {
		return nil
	}
	_, err := Request(p.Remote, p.Search, client.Search{Queue: queue, Where: filter, ScanLimit: 1})
	if lacksResource(err) {
		return nil
	}
	return err
}

func (p *planner) flow(q *plannedQueue, at client.Subscription, want *flowSetup) error {
	if want == nil {
		return nil
	}
	have, err := p.presentFlow(q, at)
	if err != nil {
		return err
	}
	exists := have != nil
	if !exists {
		have = new(flowSetup)
	}
	if want.keepsPolicy {
		want.FlowPolicy = have.FlowPolicy
	}
	s := step{Kind: "flow", Queue: at.Queue, Group: at.Group, Line: want.line}
	if !exists || have.FlowPolicy != want.FlowPolicy {
		s.Text = "flow policy of " + groupName(at) + difference(exists, have.FlowPolicy, want.FlowPolicy)
		p.add(exists, s, func(ctx context.Context) error { return errorOf(p.SetFlow(ctx, at, want.FlowPolicy)) })
	}
	s.Kind = "override"
	policy := state.FlowPolicy{KeySeparator: want.KeySeparator}
	for _, key := range sortedKeys(have.Overrides) {
		// The broker would refuse the policy after other steps.
		if !state.KeyOutlasts(key, have.KeySeparator, want.KeySeparator) {
			return fmt.Errorf("the override of %q would stop applying with the keySeparator %q; remove it first",
				key, want.KeySeparator)
		}
	}
	for _, key := range sortedKeys(want.Overrides) {
		if policy.KeyOf(key) != key { // the separator of a policy that is kept was unknown while parsing
			return fmt.Errorf("the key %q cannot contain the keySeparator %q", key, want.KeySeparator)
		}
		old, exists := have.Overrides[key]
		if changes := difference(exists, old, want.Overrides[key]); changes != "" {
			s.Key = key
			s.Text = fmt.Sprintf("override %q of %s%s", key, groupName(at), changes)
			p.add(exists, s, func(ctx context.Context) error {
				return errorOf(p.OverrideKey(ctx, at, key, want.Overrides[key]))
			})
		}
	}
	return nil
}

// timer plans a timer that differs. One that matches and has its mark is not sent again, so it keeps its next time.
func (p *planner) timer(q *plannedQueue, key string, want timerSetup) error {
	pending, err := p.ReadTimer(q.name, key)
	exists := err == nil
	if !exists && !errors.Is(err, ErrNotPending) {
		return err
	}
	have := timerSetupOf(&pending)
	want.TransactionID = cmp.Or(want.TransactionID, have.TransactionID)
	want.dropDefaults(key)
	name := timerName(q.name, key)
	if want.Priority > 0 && q.options["priorities"] != true { // the broker would refuse it after other steps
		return errors.New("a priority needs the queue option priorities")
	}
	if pending.Cron != "" && crontab.Plain(want.Cron) == crontab.Plain(pending.Cron) {
		have.Cron = want.Cron
	}
	if sameJSON(have.Payload, want.Payload) {
		have.Payload = want.Payload
	}
	changes := difference(exists, have.encodable(), want.encodable())
	headers, marks := withMark(want.Headers, q.name, key)
	lacksMark := marks && !isApplied(&pending)
	if changes == "" && !lacksMark {
		return nil
	}
	s := step{Kind: "timer", Queue: q.name, Key: key, Line: want.line, Text: name + changes}
	if exists && pending.Cron == "" {
		s.Removes = true
		s.Text += ", which removes its message that is due at " + pending.DeliverAt
	}
	op := client.TimerOp{
		Queue: q.name, Key: key, Cron: want.Cron, TimeZone: want.TimeZone, Partition: want.Partition,
		TransactionID: cmp.Or(want.TransactionID, key), Payload: want.Payload, Headers: headers,
		Priority: int(want.Priority), TTLSeconds: int(want.TTLSeconds),
	}
	p.add(exists, s, func(ctx context.Context) error { return errorOf(p.ApplyTimers(ctx, op)) })
	if changes == "" {
		p.steps[len(p.steps)-1].Action = actionClaim
	}
	return nil
}

// dropDefaults empties the fields that say what goes without saying, so that two timers can be compared.
func (s *timerSetup) dropDefaults(key string) {
	defaults := map[*string]string{&s.TimeZone: "UTC", &s.Partition: state.DefaultPartition, &s.TransactionID: key}
	for field, value := range defaults {
		if *field == value {
			*field = ""
		}
	}
}

// sameJSON ignores white space, escapes and the order of keys, but not the digits of numbers.
func sameJSON(a, b []byte) bool {
	var values [2]any
	for i, data := range [][]byte{a, b} {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		if JSONPayload(data) == nil || decoder.Decode(&values[i]) != nil {
			return false
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}

// difference describes the fields in which two structs differ, after a colon, or returns "". If nothing exists yet,
// it describes the fields of want.
func difference[T any](exists bool, have, want T) string {
	var before, after map[string]json.RawMessage
	err := cmp.Or(json.Unmarshal([]byte(jsonText(have)), &before), json.Unmarshal([]byte(jsonText(want)), &after))
	if err != nil {
		panic(fmt.Sprintf("%T is not encoded as an object: %v", want, err))
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	var parts []string
	for _, name := range sortedKeys(all) {
		from, to := cmp.Or(string(before[name]), "none"), cmp.Or(string(after[name]), "none")
		switch {
		case from == to:
		case exists:
			parts = append(parts, fmt.Sprintf("%s from %s to %s", name, from, to))
		case after[name] != nil:
			parts = append(parts, name+" "+to)
		}
	}
	if parts == nil {
		return ""
	}
	return ": " + strings.Join(parts, ", ")
}
