package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Edit replaces the only occurrence of Old in a file, whose path is relative to the module.
type Edit struct{ File, Old, New string }

// Overlay writes edited copies of source files to dir, and returns the file to pass to the -overlay
// flag of the go command. It fails if an edit no longer matches the code.
func Overlay(dir string, edits []Edit) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	copies := map[string]string{}
	for _, e := range edits {
		original := filepath.Join(root, e.File)
		from, edited := copies[original]
		if !edited {
			from, copies[original] = original, filepath.Join(dir, strings.ReplaceAll(e.File, "/", "_"))
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), e.Old); n != 1 {
			return "", fmt.Errorf("update the edit: %s contains %q %d times instead of once", e.File, e.Old, n)
		}
		if err := os.WriteFile(copies[original], []byte(strings.Replace(string(text), e.Old, e.New, 1)), 0o600); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, text, 0o600)
}

// BuildEdited builds the broker in dir from edited sources, and returns its path.
func BuildEdited(dir string, edits []Edit) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	overlay, err := Overlay(dir, edits)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "queend")
	return path, build(path, filepath.Join(root, "cmd", "queend"), "-overlay", overlay)
}

// ClockFile, in the working directory of a program with SettableClock, holds a duration.
const ClockFile = "clock-offset"

// SettableClock returns edits that add the offset in ClockFile to the program's wall clock, since the
// kernel cannot give a process a clock of its own.
func SettableClock() []Edit {
	const source = "internal/server/clock.go"
	return []Edit{
		{File: source, Old: "\t\"time\"\n", New: "\"os\"\n\"time\"\n"},
		{File: source, Old: "time.Now().UnixMicro() }", New: `time.Now().Add(clockOffset()).UnixMicro() }

		func clockOffset() time.Duration {
			text, _ := os.ReadFile("` + ClockFile + `")
			offset, _ := time.ParseDuration(string(text))
			return offset
		}`},
	}
}

// EagerVariable, if set, makes a program with EagerOffloading offload.
const EagerVariable = "QUEEND_EAGER"

// PackVariable, if set, makes that program flush as often, and pack every eligible partition at once.
const PackVariable = "QUEEND_PACK"

// EagerOffloading returns edits that make the program offload all messages at once, whatever the options of their
// queues. A push that a goroutine serves is offloaded before its response, and any other message within a moment.
//
// The number of objects then depends on timing, so pops read any number of chunks. With their limit (OS26), the size of
// every batch would depend on it too.
func EagerOffloading() []Edit {
	const jobs, handlers = "internal/broker/tasks.go", "api/internal/"
	first := func(file, request, statement string) Edit {
		return Edit{File: handlers + file, Old: statement, New: "defer " + request + ".Broker.OffloadAll()\n" +
			statement}
	}
	return []Edit{
		{File: jobs, Old: "\t\"time\"\n", New: "\"os\"\n\"time\"\n"},
		{File: jobs, Old: "\tb.Store.StartDigests()\n", New: `b.Store.StartDigests()
			b.Offloader.Eager = os.Getenv("` + EagerVariable + `") != ""
			b.Engine.Locked(func() { b.Engine.State.PackEagerly = os.Getenv("` + PackVariable + `") != "" })
			b.Engine.Tasks.Start(engine.Task{Kind: engine.TaskOffload, Every: 50 * time.Millisecond, Run: b.OffloadAll})
		`},
		{File: jobs, Old: "// Maintain does", New: `func (b *Broker) OffloadAll() error {
			if !b.Offloader.Eager && !b.Engine.State.PackEagerly {
				return nil
			}
			_, err := b.Store.Flusher.Flush()
			if !b.Offloader.Eager {
				return err
			}
			return cmp.Or(err, b.Offloader.RunIfDue())
		}

		// Maintain does`},
		{File: "internal/queue/consume/popcold.go", Old: "const maxPopFetches = ", New: "const maxPopFetches = 0 * "},
		first("data/push.go", "r", "s.results, err = r.Broker.Producer.Push("),
		first("data/push.go", "r", "receipts, err := r.Broker.Producer.PushMany("),
		first("data/counts.go", "r", "receipts, err := r.Broker.Producer.PushMany("),
		{File: handlers + "sqs/send.go", Old: "\tif c.Batch != nil {\n\t\tstore = c.Batch.Send\n\t}",
			New: "if c.Batch != nil { store = c.Batch.Send } else { defer c.Broker.OffloadAll() }"},
	}
}
