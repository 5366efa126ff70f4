// Package adminapi handles the management routes: configuring and listing queues, inspecting messages,
// dead letters, consumer groups and traces, maintenance mode, import and backup. It also has the read-only
// routes for health, metrics, status and analytics, where a value that queend does not measure is null. The structs
// with JSON tags are bodies and responses, from which api/openapi.json is generated.
package adminapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

var _ = Routes.Add("POST /api/v1/configure", httpx.ReadWrite, httpx.ByHandler, httpx.Answer("configure", configure),
	httpx.Audit{Action: "queue.configure", Details: "queue dryRun"})

// configure follows docs/rules/rules.md, S5.
func configure(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	mergesByDefault := r.Broker.Engine.Config.APIDefaults >= 2
	c, warnings, err := decodeConfigure(r.JSONBody(), r.Top(), mergesByDefault)
	switch {
	case errors.As(err, new(*modeError)):
		return nil, httpx.Invalid(err.Error())
	case err != nil:
		return nil, r.InvalidBody(err)
	case !r.MayUse(c.Queue):
		return nil, httpx.ErrResponded
	}
	for _, s := range c.Settings {
		if s.Name == "onFailure" && s.Text != "" && !r.MayUse(s.Text) { // or a token could write to any queue
			return nil, httpx.ErrResponded
		}
	}
	c.Tenant, c.If = r.Tenant, conditionOf(r)
	out, err := r.Broker.Admin.Configure(ctx, c)
	if err != nil {
		return nil, err
	}
	if c.DryRun {
		showTag(r, c.If)
	}
	auditConfigure(r, &out)
	out.Warnings = append(out.Warnings, warnings...)
	return func(dst []byte) []byte { return appendConfigured(dst, &c, &out) }, nil
}

func appendConfigured(dst []byte, c *admin.Configure, out *admin.Configured) []byte {
	dst = fmt.Appendf(dst, `{"configured":%t`, !c.DryRun)
	if c.DryRun {
		dst = httpx.AppendBool(dst, "dryRun", true)
	}
	dst = httpx.AppendIDOrNull(dst, "queueId", out.QueueID)
	dst = httpx.AppendNull(dst, "partitionId")
	dst = httpx.AppendText(dst, "queue", c.Queue)
	dst = httpx.AppendText(dst, "namespace", out.Namespace)
	dst = httpx.AppendText(dst, "task", out.Task)
	dst = httpx.AppendText(dst, "storage", "segments")
	dst = appendOptions(httpx.AppendKey(dst, "options"), out.Options)
	dst = httpx.AppendTexts(dst, "changed", out.Changed)
	dst = httpx.AppendTexts(dst, "warnings", out.Warnings)
	return append(dst, '}')
}

// appendOptions writes the options as an object.
func appendOptions(dst []byte, options []state.OptionValue) []byte {
	dst = append(dst, '{')
	for i, o := range options {
		at := len(dst)
		switch o.Kind {
		case state.OptionBool:
			dst = httpx.AppendBool(dst, o.Name, o.Bool)
		case state.OptionText:
			dst = httpx.AppendText(dst, o.Name, o.Text)
		default:
			dst = httpx.AppendInt(dst, o.Name, o.Int)
		}
		if i == 0 {
			dst = append(dst[:at], dst[at+1:]...)
		}
	}
	return append(dst, '}')
}

// modeError reports an unknown mode.
type modeError struct{ got string }

func (e *modeError) Error() string {
	return fmt.Sprintf("mode must be \"merge\" or \"replace\", got %s", e.got)
}

// configureBody collects the members of a configure request.
type configureBody struct {
	c        admin.Configure
	at       httpx.Place // of the top level
	hasQueue bool
	nested   []state.Setting // inside "options"
	top      []state.Setting // at the top level
	hasNest  bool
	warnings []string // about members that are ignored
}

// maxIgnoredWarnings bounds how many ignored members a response names.
const maxIgnoredWarnings = 20

// ignore returns an error if a name is an attempt at an option, and otherwise notes that it has no effect.
func (b *configureBody) ignore(at httpx.Place, name string) error {
	if len(b.warnings) < maxIgnoredWarnings {
		b.warnings = append(b.warnings, fmt.Sprintf("%.64s is ignored: there is no such option", name))
	}
	return at.Ignore(name, jsonscan.String)
}

// decodeConfigure reads the body. merge applies if it names no mode. The warnings name the members
// that are ignored.
func decodeConfigure(body []byte, top httpx.Place, merge bool) (c admin.Configure, warnings []string, err error) {
	s, err := httpx.ScanObject(body, httpx.ErrObject)
	if err != nil {
		return c, nil, err
	}
	b := configureBody{c: admin.Configure{Merge: merge}, at: top}
	err = s.Object(func(key []byte) error { return b.member(&s, string(key)) })
	if err == nil {
		err = s.End()
	}
	if err == nil && !b.hasQueue {
		err = errors.New("queue must be a string")
	}
	if err == nil {
		err = b.resolve()
	}
	return b.c, b.warnings, err
}

func (b *configureBody) member(s *jsonscan.Scanner, key string) error {
	if key == "options" && s.Kind() == jsonscan.Object {
		b.hasNest = true
		return s.Object(func(key []byte) error { return b.readSetting(s, b.at.In("options"), string(key), &b.nested) })
	}
	if !slices.Contains([]string{"queue", "mode", "dryRun", "requireKey", "preset", "options"}, key) {
		return b.readSetting(s, b.at, key, &b.top)
	}
	v, err := s.Value()
	if err != nil {
		return err
	}
	switch key {
	case "queue":
		text, err := v.Name()
		if err != nil {
			return fmt.Errorf("queue must be a string: %w", err)
		}
		b.c.Queue, b.hasQueue = string(text), true
	case "dryRun":
		if v.Kind != jsonscan.Null {
			return httpx.ReadBool(key, v, &b.c.DryRun)
		}
	case "requireKey":
		if v.Kind != jsonscan.Null {
			return httpx.ReadBool(key, v, &b.c.RequireKey)
		}
	case "preset":
		return b.setPreset(v)
	case "mode":
		return b.setMode(v)
	case "options":
		if v.Kind != jsonscan.Null {
			return errors.New("options must be an object")
		}
	}
	return nil
}

func (b *configureBody) setPreset(v jsonscan.Value) (err error) {
	if v.Kind == jsonscan.Null {
		return nil
	}
	b.c.Preset, err = v.String()
	if err != nil || b.c.Preset == "" {
		return errors.New(`preset must be a name, such as "jobs"`)
	}
	return nil
}

func (b *configureBody) setMode(v jsonscan.Value) error {
	text, err := v.String()
	switch {
	case v.Kind == jsonscan.Null:
	case err == nil && text == "replace":
		b.c.Merge = false
	case err == nil && text == "merge":
		b.c.Merge = true
	default:
		return &modeError{string(v.Raw)}
	}
	return nil
}

// resolve orders the settings so that those inside "options" win. At the top level, namespace and
// task count if they are not empty, and other options only if there is no "options" object.
func (b *configureBody) resolve() error {
	for _, s := range b.top {
		label := s.Name == "namespace" || s.Name == "task"
		switch {
		case label && (s.Null || s.Text == ""):
		case !label && b.hasNest && s.Null:
		case !label && b.hasNest:
			return errors.New(s.Name + " must be inside options")
		default:
			b.c.Settings = append(b.c.Settings, s)
		}
	}
	b.c.Settings = append(b.c.Settings, b.nested...)
	return nil
}

// readSetting reads one option. An unknown one causes a warning, except that "from" is an error: it
// requests a queue that is fed by other queues, and a plain queue would stay empty.
func (b *configureBody) readSetting(s *jsonscan.Scanner, at httpx.Place, name string, into *[]state.Setting) error {
	v, err := s.Value()
	kind := state.KindOf(name)
	switch {
	case err != nil:
		return err
	case kind == state.OptionNone && v.Kind == jsonscan.Null:
		return nil
	case name == "dryRun", name == "preset":
		return errors.New(name + " must be next to options, not inside it")
	case name == "from":
		return errors.New("from is not supported by this broker")
	case kind == state.OptionNone:
		return b.ignore(at, name)
	}
	set := state.Setting{Name: name, Null: v.Kind == jsonscan.Null}
	if !set.Null {
		switch kind {
		case state.OptionInt:
			if httpx.ReadInt(name, v, &set.Int) != nil {
				return fmt.Errorf("%s must be a whole number", name)
			}
		case state.OptionBool:
			if set.Bool, err = v.Bool(); err != nil {
				return fmt.Errorf("%s must be true or false", name)
			}
		case state.OptionText:
			text, err := v.Name()
			if err != nil {
				return fmt.Errorf("%s must be a string: %w", name, err)
			}
			set.Text = string(text)
		}
	}
	*into = append(*into, set)
	return nil
}
