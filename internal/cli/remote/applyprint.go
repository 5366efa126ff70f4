package remote

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/state"
	"queend/internal/timer/crontab"
)

// readSetup returns the file that describes the broker.
func (r *Remote) readSetup() (*setup, error) {
	groups, err := Read(r, r.Groups)
	if err != nil {
		return nil, err
	}
	queues, err := Read(r, r.Queues)
	if err != nil {
		return nil, err
	}
	withTimers, err := Read(r, r.TimerQueues)
	if err != nil {
		return nil, err
	}
	s := &setup{Queues: map[string]*queueSetup{}}
	for _, q := range queues {
		if s.Queues[q.Name], err = r.readQueue(q.Name); err != nil {
			return nil, fmt.Errorf("queue %q: %w", q.Name, err)
		}
	}
	for i := range groups {
		if q := s.Queues[groups[i].QueueName]; q != nil {
			q.addGroup(&groups[i])
		}
	}
	for _, q := range withTimers {
		timers, err := r.readCronTimers(q.Queue)
		switch {
		case err != nil:
			return nil, fmt.Errorf("timers of queue %q: %w", q.Queue, err)
		case s.Queues[q.Queue] != nil:
			s.Queues[q.Queue].Timers = timers
		case len(timers) > 0:
			s.Queues[q.Queue] = &queueSetup{Create: new(false), Timers: timers}
		}
	}
	return s, nil
}

// readQueue returns the options that differ from the defaults, and the flow policies.
func (r *Remote) readQueue(name string) (*queueSetup, error) {
	detail, err := Request(r, r.QueueSummary, name)
	if err != nil {
		return nil, err
	}
	q := &queueSetup{Groups: map[string]*groupSetup{}}
	if q.Options, err = optionsAndLabels(&detail); err != nil {
		return nil, err
	}
	maps.DeleteFunc(q.Options, func(option string, _ any) bool { return q.Options.hasDefault(option) })
	return q, EachPage(func(after string, _ int) ([]string, string, error) {
		ctx, cancel := r.Context(0)
		defer cancel()
		return r.FlowGroups(ctx, name, after)
	}, func(group *string) error {
		flow, err := r.readFlow(client.Subscription{Queue: name, Group: *group})
		q.Groups[*group] = &groupSetup{Create: new(false), Flow: flow}
		return err
	})
}

func (o options) hasDefault(name string) bool {
	defaults := state.DefaultOptions()
	switch option, _ := state.OptionNamed(name); {
	case option.Words != nil:
		return o[name] == option.Words[0]
	case option.Toggle != nil:
		return o[name] == *option.Toggle(&defaults)
	case option.Number != nil:
		return o.number(name) == *option.Number(&defaults)
	}
	return o[name] == nil || o[name] == ""
}

func (q *queueSetup) addGroup(g *client.Group) {
	s := &groupSetup{Start: wire.OrZero(g.SubscriptionTimestamp), Where: g.Where}
	if known := q.Groups[g.Name]; known != nil {
		s.Flow = known.Flow
	}
	switch {
	case g.Name == client.DefaultGroup || g.SubscriptionMode == "all":
		s.Start = ""
	case g.SubscriptionMode == "new":
		s.Start = startNew
	}
	if g.Conflation {
		s.Conflation = new(true)
	}
	if !sameFilter(g.Where, string(g.WhereConditions)) { // the text form cannot express every filter
		s.Where = string(g.WhereConditions)
	}
	q.Groups[g.Name] = s
}

// readFlow returns a policy with its overrides, or nil if there is none.
func (r *Remote) readFlow(at client.Subscription) (*flowSetup, error) {
	flow, err := Request(r, r.Flow, at)
	if err != nil || !flow.Exists() {
		return nil, err
	}
	f := &flowSetup{FlowPolicy: flow.FlowPolicy, Overrides: map[string]client.KeyOverride{}}
	policy := state.FlowPolicy{KeySeparator: f.KeySeparator}
	return f, EachPage(r.FlowKeyPages(at, nil), func(k *client.FlowKey) error {
		if k.Override != nil && policy.KeyOf(k.Key) == k.Key { // no partition has a key with the separator in it
			f.Overrides[k.Key] = *k.Override
		}
		return nil
	})
}

// MarshalJSON names a member of the policy even if it has no limits, because overrides alone would keep another policy.
func (f *flowSetup) MarshalJSON() ([]byte, error) {
	if f.FlowPolicy == (client.FlowPolicy{}) && len(f.Overrides) > 0 {
		return json.Marshal(map[string]any{"perKey": f.PerKey, "overrides": f.Overrides})
	}
	type plain flowSetup
	return json.Marshal((*plain)(f))
}

func (r *Remote) readCronTimers(queue string) (map[string]*timerSetup, error) {
	timers := map[string]*timerSetup{}
	return timers, EachPage(r.TimerPages(queue), func(listed *client.Timer) error {
		if listed.Cron == "" {
			return nil
		}
		switch t, err := r.ReadTimer(queue, listed.Key); {
		case errors.Is(err, ErrNotPending):
		case err != nil:
			return err
		case t.Encrypted:
			r.Note("timer %q of queue %q is left out, because its payload is ciphertext", t.Key, queue)
		default:
			timers[t.Key] = new(timerSetupOf(&t).encodable())
		}
		return nil
	})
}

func timerSetupOf(t *client.Timer) timerSetup {
	s := timerSetup{
		Cron: t.Cron, TimeZone: t.TimeZone, Partition: t.Partition, TransactionID: t.TransactionID,
		Priority: int64(t.Priority), TTLSeconds: int64(t.TTLSeconds),
		Headers: maps.Clone(t.Headers), Payload: t.Payload,
	}
	delete(s.Headers, appliedHeader)
	if crontab.Ambiguity(t.Cron) != nil { // it is from an older version, and a new timer could not have it
		s.Cron = crontab.Plain(t.Cron)
	}
	s.dropDefaults(t.Key)
	return s
}

// encodable returns the timer with its payload in base64 if a file cannot hold that as a value: it is not JSON,
// repeats a key, or is a string that holds JSON.
func (s timerSetup) encodable() timerSetup {
	var t treeReader
	if tree, err := jsonTree(JSONPayload(s.Payload)); err == nil {
		t.payload(member{value: tree})
		if t.err == nil {
			return s
		}
	}
	s.Base64 = new(base64.StdEncoding.EncodeToString(s.Payload))
	s.Payload = nil
	return s
}

// formatSetup returns the file as YAML that is safe for a terminal.
func formatSetup(s *setup) (string, error) {
	tree, err := jsonTree([]byte(jsonText(s)))
	if err != nil {
		return "", err
	}
	unquoteWords(tree)
	text, err := yaml.Dump(tree, yaml.WithIndent(2), yaml.WithLineWidth(-1))
	lines := strings.Split(string(text), "\n")
	for i, line := range lines {
		lines[i] = command.Escape(line) // what it escapes is between double quotes, where YAML has the same escapes
	}
	return strings.Join(lines, "\n"), err
}

var (
	plainWord = regexp.MustCompile(`^[A-Za-z][\w./-]*$`)
	yamlWords = []string{"true", "false", "null", "yes", "no", "on", "off", "y", "n"}
)

// unquoteWords removes the quotes that neither apply nor any version of YAML needs.
func unquoteWords(n *yaml.Node) {
	isAmbiguous := slices.Contains(yamlWords, strings.ToLower(n.Value)) || versionKey.MatchString(n.Value)
	if plainWord.MatchString(n.Value) && !isAmbiguous {
		n.Style = 0
	}
	for _, child := range n.Content {
		unquoteWords(child)
	}
}
