package remote

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/internal/timer"
)

// setup is the content of a file for apply. The JSON tags are the keys of the file, which -print writes.
type setup struct {
	Queues map[string]*queueSetup `json:"queues"`
}

type queueSetup struct {
	Create  *bool                  `json:"create,omitempty"` // false sets only the timers, which need no queue
	Preset  string                 `json:"preset,omitempty"`
	Options options                `json:"options,omitempty"`
	Groups  map[string]*groupSetup `json:"groups,omitempty"`
	Timers  map[string]*timerSetup `json:"timers,omitempty"`
	line    int
}

type groupSetup struct {
	Create     *bool      `json:"create,omitempty"` // false sets only the flow policy, which needs no group
	Start      string     `json:"start,omitempty"`  // "" for the oldest message, startNew or a time
	Conflation *bool      `json:"conflation,omitempty"`
	Where      string     `json:"where,omitempty"`
	Flow       *flowSetup `json:"flow,omitempty"`
	line       int
}

type flowSetup struct {
	client.FlowPolicy
	Overrides map[string]client.KeyOverride `json:"overrides,omitempty"`
	line      int

	keepsPolicy bool // the file has only overrides, so an existing policy stays as it is
}

type timerSetup struct {
	Cron          string            `json:"cron"`
	TimeZone      string            `json:"timeZone,omitempty"`
	Partition     string            `json:"partition,omitempty"`
	TransactionID string            `json:"transactionId,omitempty"`
	Priority      int64             `json:"priority,omitempty"`
	TTLSeconds    int64             `json:"ttlSeconds,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"`
	Payload       json.RawMessage   `json:"payload,omitempty"`
	Base64        *string           `json:"payloadBase64,omitempty"` // only -print sets it, in place of Payload
	line          int
}

// The words for where a new group starts.
const (
	startOldest = "oldest"
	startNew    = "new"
)

// anchorsPrefix begins the keys at the top of a file that are only a place for anchors.
const anchorsPrefix = "x-"

func isFalse(p *bool) bool { return p != nil && !*p }
func isTrue(p *bool) bool  { return p != nil && *p }

// parseSetup reads a file, and makes every check that needs no broker.
func parseSetup(r io.Reader) (*setup, error) {
	root, err := readTree(r)
	if err != nil {
		return nil, err
	}
	var t treeReader
	s := &setup{Queues: map[string]*queueSetup{}}
	for _, m := range t.members(member{name: "the file", line: root.Line, value: root}) {
		switch {
		case m.name == "queues":
			for _, q := range t.named(m, "") {
				s.Queues[q.name] = t.queue(q)
			}
		case !strings.HasPrefix(m.name, anchorsPrefix):
			t.unknown(m, []string{"queues"})
		}
	}
	return s, t.err
}

// named is members for the queues, or for the groups or timers of one.
func (t *treeReader) named(of member, queue string) []member {
	all := t.members(of)
	for _, m := range all {
		if t.name(m, m.name) == "" {
			t.fail(member{name: of.name, line: m.line}, "a name is empty")
		}
		t.check(m, engine.CheckNames(queue, "", m.name))
	}
	return all
}

func (t *treeReader) optionalBool(p **bool) func(member) {
	return func(m member) { *p = new(t.oneOf(m, "true", "false") == "true") }
}

func (t *treeReader) queue(of member) *queueSetup {
	q := &queueSetup{
		Options: options{}, Groups: map[string]*groupSetup{}, Timers: map[string]*timerSetup{}, line: of.line,
	}
	t.read(of, keys{
		"create": t.optionalBool(&q.Create),
		"preset": func(m member) { q.Preset = t.oneOf(m, state.PresetJobs) },
		"options": func(m member) {
			for _, option := range t.members(m) {
				q.Options[option.name] = t.option(option)
			}
		},
		"groups": func(m member) {
			for _, g := range t.named(m, of.name) {
				q.Groups[g.name] = t.group(g, of.name)
			}
		},
		"timers": func(m member) {
			for _, entry := range t.named(m, of.name) {
				q.Timers[entry.name] = t.timer(entry, of.name)
			}
		},
	})
	needsQueue := q.Preset != "" || len(q.Options) > 0 || len(q.Groups) > 0
	if needsQueue && isFalse(q.Create) {
		t.fail(of, "with create: false, a queue can have only timers")
	}
	return q
}

// option returns the value of a queue option, or nil for its default.
func (t *treeReader) option(m member) any {
	option, _ := state.OptionNamed(m.name)
	switch kind := state.KindOf(m.name); {
	case kind == state.OptionNone:
		hint := command.DidYouMean(m.name, command.OptionHelp.Names())
		t.fail(m, "there is no such option; %squeend queue configure -help lists them", hint)
		return nil
	case isNull(m.value) && !isBlank(m.value):
		return nil
	case option.Words != nil:
		return t.oneOf(m, option.Words...)
	case kind == state.OptionBool:
		return t.oneOf(m, "true", "false") == "true"
	}
	value, err := parseOptionValue(m.name, t.text(m))
	if _, isText := value.(string); isText {
		t.freeText(m)
	}
	t.check(m, err)
	if n, _ := value.(int64); option.Max > 0 && n > option.Max {
		t.fail(m, "%d is more than %d", n, option.Max)
	}
	return value
}

func (t *treeReader) group(of member, queue string) *groupSetup {
	g := &groupSetup{line: of.line}
	t.read(of, keys{
		"create":     t.optionalBool(&g.Create),
		"conflation": t.optionalBool(&g.Conflation),
		"start":      func(m member) { g.Start = t.start(m) },
		"where":      func(m member) { g.Where = t.filter(m) },
		"flow":       func(m member) { g.Flow = t.flow(m, queue) },
	})
	customized := g.Start != "" || g.Where != "" || isTrue(g.Conflation)
	switch {
	case customized && isFalse(g.Create):
		t.fail(of, "with create: false, a group can have only a flow policy")
	case customized && of.name == client.DefaultGroup:
		t.fail(of, "the default group can have only a flow policy")
	case g.Where != "" && isTrue(g.Conflation):
		t.fail(of, "a group cannot have both a filter and conflation")
	}
	return g
}

func (t *treeReader) start(m member) string {
	text := t.text(m)
	if text == startOldest {
		return ""
	}
	micros, parsed := consume.ParseTime(text)
	if isTime := parsed && micros >= 0; !isTime && text != startNew {
		t.fail(m, "%q is not %s, %s or a time such as 2026-01-31T09:30:00Z", text, startOldest, startNew)
	}
	return text
}

// filter reads a filter as text or in the list form.
func (t *treeReader) filter(m member) (text string) {
	if m.value.Kind == yaml.SequenceNode {
		text = string(t.appendJSON(nil, m))
	} else {
		text = strings.TrimSpace(t.text(m))
	}
	_, err := parseFilter(text)
	t.check(m, err)
	return text
}

// flow reads a policy, and fills in the defaults as the broker will.
func (t *treeReader) flow(of member, queue string) *flowSetup {
	if isNull(of.value) {
		t.fail(of, "it is empty; write {} for a policy without limits")
	}
	f := &flowSetup{Overrides: map[string]client.KeyOverride{}, line: of.line}
	var overrides []member
	t.read(of, keys{
		"keySeparator": &f.KeySeparator,
		"concurrency":  &f.Concurrency,
		"rate":         t.rate(&f.Rate),
		"perKey":       func(m member) { t.limits(m, &f.PerKey, keys{}) },
		"overrides":    func(m member) { overrides = t.members(m) },
	})
	named := t.members(of)
	f.keepsPolicy = len(named) == 1 && named[0].name == "overrides"
	if len(overrides) > state.MaxFlowKeys {
		t.fail(of, "it has more than %d overrides", state.MaxFlowKeys)
	}
	policy := state.FlowPolicy{KeySeparator: f.KeySeparator, Concurrency: f.Concurrency, Rate: state.FlowRate(f.Rate)}
	t.check(of, admin.CompleteFlow(&policy))
	f.Rate = client.Rate(policy.Rate)
	for _, m := range overrides {
		if policy.KeyOf(m.name) != m.name {
			t.fail(m, "a key ends before the keySeparator %q, so it cannot contain it", f.KeySeparator)
		}
		t.check(m, engine.CheckNames(queue, t.name(m, m.name), ""))
		f.Overrides[m.name] = t.override(m)
	}
	return f
}

func (t *treeReader) override(of member) (o client.KeyOverride) {
	t.limits(of, &o.KeyLimits, keys{"lifted": func(m member) {
		for _, limit := range t.elements(m) {
			o.Lifted = append(o.Lifted, t.oneOf(limit, "concurrency", "rate"))
		}
	}})
	slices.Sort(o.Lifted)
	o.Lifted = slices.Compact(o.Lifted)
	isSet := map[string]bool{"concurrency": o.Concurrency > 0, "rate": o.Rate.Messages > 0}
	if slices.ContainsFunc(o.Lifted, func(limit string) bool { return isSet[limit] }) {
		t.fail(of, "a limit cannot be both set and lifted")
	}
	if o.Lifted == nil && o.KeyLimits == (client.KeyLimits{}) {
		t.fail(of, "the override is empty")
	}
	return o
}

// limits reads the limits of a key, beside the other keys that are known.
func (t *treeReader) limits(of member, l *client.KeyLimits, known keys) {
	known["concurrency"] = &l.Concurrency
	known["rate"] = t.rate(&l.Rate)
	known["weight"] = &l.Weight
	t.read(of, known)
	limits := state.KeyLimits{Concurrency: l.Concurrency, Rate: state.FlowRate(l.Rate), Weight: l.Weight}
	t.check(of, admin.CompleteLimits("", &limits))
	l.Rate = client.Rate(limits.Rate)
}

// rate reads a rate, for which a number of messages in each second is short.
func (t *treeReader) rate(r *client.Rate) func(member) {
	return func(m member) {
		if m.value.Kind == yaml.ScalarNode {
			if strings.Contains(m.value.Value, ".") {
				t.fail(m, "%q must be a whole number; write a rate such as 0.5 as {messages: 1, perSeconds: 2}",
					m.value.Value)
			}
			r.Messages = t.number(m)
			return
		}
		t.read(m, keys{"messages": &r.Messages, "perSeconds": t.seconds(&r.PerSeconds), "burst": &r.Burst})
	}
}

// seconds reads a number of seconds or a span.
func (t *treeReader) seconds(p *int64) func(member) {
	return func(m member) {
		var err error
		*p, err = parseAmount(state.UnitSeconds, t.text(m))
		t.check(m, err)
	}
}

func (t *treeReader) headers(of member) map[string]string {
	headers := map[string]string{}
	for _, m := range t.members(of) {
		headers[m.name] = t.freeText(m)
	}
	delete(headers, appliedHeader) // it was copied from a timer, and the plan sets it
	t.checkNamed(of, checkHeaderLimits(headers))
	return headers
}

func checkHeaderLimits(headers map[string]string) error {
	switch {
	case len(headers) > header.MaxKeys:
		return fmt.Errorf("headers have more than %d keys", header.MaxKeys)
	case !header.Fit([]byte(jsonText(headers)), header.MaxBytes):
		return fmt.Errorf("headers are larger than %d KiB", header.MaxBytes>>10)
	}
	return nil
}

func (t *treeReader) timer(of member, queue string) *timerSetup {
	s := &timerSetup{line: of.line}
	var payloads []json.RawMessage
	t.read(of, keys{
		"cron": func(m member) {
			s.Cron = strings.TrimSpace(t.text(m))
			t.checkNamed(m, timer.CheckCron(s.Cron, time.Now()))
		},
		"timeZone": func(m member) {
			s.TimeZone = t.text(m)
			t.checkNamed(m, timer.CheckZone(s.TimeZone))
		},
		"transactionId": func(m member) {
			s.TransactionID = t.name(m, t.freeText(m))
			if len(s.TransactionID) > timer.MaxCronTxnBytes {
				t.fail(m, "it is longer than %d bytes", timer.MaxCronTxnBytes)
			}
		},
		"partition":  &s.Partition,
		"priority":   &s.Priority,
		"ttlSeconds": t.seconds(&s.TTLSeconds),
		"headers":    func(m member) { s.Headers = t.headers(m) },
		"payload":    func(m member) { payloads = append(payloads, t.payload(m)) },
		"payloadBase64": func(m member) {
			payload, err := base64.StdEncoding.DecodeString(t.text(m))
			t.check(m, err)
			payloads = append(payloads, payload)
		},
	})
	t.check(of, engine.CheckNames(queue, cmp.Or(s.Partition, state.DefaultPartition), ""))
	switch {
	case s.Cron == "":
		t.fail(of, "the timer needs cron")
	case len(payloads) != 1:
		t.fail(of, "the timer needs either payload or payloadBase64")
	case timer.TooDeep(payloads[0]):
		t.fail(of, "the payload has more than %d levels", timer.MaxDepth)
	case s.Priority > state.MaxPriority:
		t.fail(of, "priority must be from 0 to %d", state.MaxPriority)
	case s.TTLSeconds > state.MaxTTLSeconds:
		t.fail(of, "ttlSeconds must be at most %d", state.MaxTTLSeconds)
	default:
		s.Payload = payloads[0]
	}
	return s
}
