// Package scenario runs the rows of the benchmark. A row is a JSON file that names a kind of
// measurement, a load, the systems to compare and the targets. Each kind is one function in
// rowKinds. A system that loses or duplicates a message gets a void result instead of metrics.
package scenario

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend/bench/scenarios"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// scenarioFile defines one row of the benchmark: a load, the systems that receive it, and the
// targets for the results.
type scenarioFile struct {
	Name    string  `json:"name"`
	Title   string  `json:"title"`
	Kind    string  `json:"kind"` // a key of rowKinds
	Seconds float64 `json:"seconds,omitempty"`
	WarmUp  float64 `json:"warm_up,omitempty"` // seconds
	Rounds  int     `json:"rounds,omitempty"`
	load.Shape
	Entries []rowEntry      `json:"entries"`
	Targets []report.Goal   `json:"targets,omitempty"`
	Quick   json.RawMessage `json:"quick,omitempty"` // replaces fields for a quick run
	Apart   bool            `json:"apart,omitempty"` // runs only when selected with -rows
}

// interleaved reports whether the row measures any number of entries in turns.
func (f *scenarioFile) interleaved() bool {
	return slices.Contains([]string{"push", "consume", "both", "filled"}, f.Kind)
}

// rowEntry is one system in a row. It may override parts of the row's load.
type rowEntry struct {
	System string          `json:"system"`
	As     string          `json:"as,omitempty"` // name in the results; defaults to System
	Shape  json.RawMessage `json:"shape,omitempty"`
}

// name returns the entry's name in the results.
func (e rowEntry) name() string {
	if e.As != "" {
		return e.As
	}
	return e.System
}

// shapeOf returns the row's load with the entry's overrides applied.
func (f *scenarioFile) shapeOf(e rowEntry) (load.Shape, error) {
	s := f.Shape
	s.Env, s.Options, s.Policy = slices.Clone(s.Env), maps.Clone(s.Options), maps.Clone(s.Policy)
	if len(e.Shape) == 0 {
		return s, nil
	}
	err := strict(e.Shape, &s)
	return s, err
}

// strict decodes JSON and rejects unknown fields.
func strict(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(into)
}

// readScenario decodes one file.
func readScenario(text []byte, quick bool) (*scenarioFile, error) {
	f := &scenarioFile{Rounds: 1}
	if err := strict(text, f); err != nil {
		return nil, err
	}
	if quick && len(f.Quick) > 0 {
		if err := strict(f.Quick, f); err != nil {
			return nil, fmt.Errorf("quick: %w", err)
		}
	}
	f.Quick = nil
	if rowKinds[f.Kind] == nil {
		return nil, fmt.Errorf("no kind %q", f.Kind)
	}
	for _, e := range f.Entries {
		if peers.Makers[e.System] == nil {
			return nil, fmt.Errorf("no system %q", e.System)
		}
		s, err := f.shapeOf(e)
		if err == nil {
			err = peers.Supports(e.System, s)
		}
		if err == nil && f.Kind == "filled" && s.Turn < max(1, s.Batch) {
			err = errors.New("a turn must have at least one batch")
		}
		lacksLimit := f.Kind == "memory" && s.LimitMB <= 0
		if err == nil && lacksLimit {
			err = errors.New("limit_mb must be positive")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.name(), err)
		}
	}
	return f, nil
}

// readScenarios reads the rows in dir, or the built-in ones if dir is empty, in the order of
// their file names.
func readScenarios(dir string, quick bool) ([]*scenarioFile, error) {
	var files fs.FS = scenarios.Files
	if dir != "" {
		files = os.DirFS(dir)
	}
	names, err := fs.Glob(files, "*.json")
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no *.json in %s", dir)
	}
	var rows []*scenarioFile
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		f, err := readScenario(text, quick)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join(dir, name), err)
		}
		rows = append(rows, f)
	}
	return rows, nil
}

// is reports whether word names the row. "all" stands for every row but the longest.
func (f *scenarioFile) is(word string) bool {
	if word == "all" {
		return !slices.Contains([]string{"soak", "sustained", "orders", "churn", "memory"}, f.Kind)
	}
	return f.Name == word
}

// pick keeps the rows that asked lists by name. If asked is empty, it keeps all rows
// that are not marked Apart.
func pick(rows []*scenarioFile, asked string) ([]*scenarioFile, error) {
	if asked == "" {
		return slices.DeleteFunc(rows, func(f *scenarioFile) bool { return f.Apart }), nil
	}
	wanted := map[*scenarioFile]bool{}
	for word := range strings.SplitSeq(asked, ",") {
		found := false
		for _, f := range rows {
			if f.is(word) {
				wanted[f] = true
				found = true
			}
		}
		if !found {
			return nil, fmt.Errorf("no row %q", word)
		}
	}
	return slices.DeleteFunc(rows, func(f *scenarioFile) bool { return !wanted[f] }), nil
}

// addBefore gives every entry of the broker a twin that runs the older binary, and every target
// a twin that applies to those.
func (f *scenarioFile) addBefore() {
	twins := map[string]string{}
	for _, e := range f.Entries {
		if e.System == "queend" {
			twins[e.name()] = e.name() + "-before"
			f.Entries = append(f.Entries, rowEntry{System: peers.BeforeName, As: twins[e.name()], Shape: e.Shape})
		}
	}
	for _, t := range f.Targets {
		t.Of = cmp.Or(t.Of, f.Entries[0].name())
		if twins[t.Of] != "" {
			t = renamed(t, twins)
			t.Claim = "before: " + t.Claim
			f.Targets = append(f.Targets, t)
		}
	}
}

// nameValkey makes the entries and targets say Valkey where the file says Redis.
func (f *scenarioFile) nameValkey() {
	for i, e := range f.Entries {
		if e.name() == peers.RedisName {
			f.Entries[i].As = peers.ValkeyName
		}
	}
	for i, t := range f.Targets {
		f.Targets[i] = renamed(t, map[string]string{peers.RedisName: peers.ValkeyName})
		f.Targets[i].Claim = strings.ReplaceAll(t.Claim, "Redis", "Valkey")
	}
}

// renamed returns a copy of a target in which the entries that names lists have their new names.
func renamed(t report.Goal, names map[string]string) report.Goal {
	t.Of = cmp.Or(names[t.Of], t.Of)
	t.Against = slices.Clone(t.Against)
	for i, name := range t.Against {
		t.Against[i] = cmp.Or(names[name], name)
	}
	return t
}

// only drops the entries of other systems, and the targets that need them.
func (f *scenarioFile) only(systems []string) {
	f.Entries = slices.DeleteFunc(f.Entries, func(e rowEntry) bool {
		return !slices.Contains(systems, e.System) && !slices.Contains(systems, e.name())
	})
	has := func(name string) bool {
		return slices.ContainsFunc(f.Entries, func(e rowEntry) bool { return e.name() == name })
	}
	f.Targets = slices.DeleteFunc(f.Targets, func(t report.Goal) bool {
		return t.Of != "" && !has(t.Of) || slices.ContainsFunc(t.Against, func(name string) bool { return !has(name) })
	})
}
