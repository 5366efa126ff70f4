package journal

import (
	"fmt"

	"queend/internal/engine"
	"queend/internal/state"
)

// The limits of WF9.
const (
	MaxNameBytes  = 256
	MaxValueBytes = 256 << 10
	MaxSteps      = 10_000
	MaxBytes      = 16 << 20
	MaxChildBytes = 32 << 20 // so that a full journal fits into the request that imports it

	MaxChildrenAtOnce = 10_000
	MaxChildren       = 100_000
	MaxDepth          = 32
)

func tooLarge(format string, args ...any) error {
	return engine.Refuse(engine.CodePayloadTooLarge, fmt.Sprintf(format, args...))
}

// Check refuses an entry of a worker or a sender that no journal could take.
func (x *Entry) Check() error {
	for _, field := range [...]struct{ name, text string }{{"name", x.Name}, {"event", x.Event}, {"id", x.ID}} {
		if len(field.text) > MaxNameBytes {
			const text = "%s has %d bytes, and may have at most %d"
			return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(text, field.name, len(field.text), MaxNameBytes))
		}
	}
	if size := len(x.Value) + len(x.Error); size > MaxValueBytes {
		return tooLarge("the value of the %s %q has %d bytes, and may have at most %d",
			KindNames[x.Kind], x.Name, size, MaxValueBytes)
	}
	return nil
}

// isStep reports whether an entry counts towards MaxSteps. The others follow from one that does.
func (x *Entry) isStep() bool { return x.Kind != Received && x.Kind != Child }

// CheckRoom refuses such an entry for a journal that is full. Events leave a tenth of it free, because a worker needs
// entries to take them.
func CheckRoom(j *state.Journal, x *Entry) error {
	const advice = "; a job that goes on for long must restart"
	switch isNearlyFull := j.Steps >= MaxSteps/10*9 || j.Bytes+x.Size() > MaxBytes/10*9; {
	case x.Kind == Event && isNearlyFull:
		return tooLarge("the journal of the job is too full for an event, until the job restarts")
	case x.isStep() && j.Steps >= MaxSteps:
		return tooLarge("the journal of the job is at its limit of %d steps and events"+advice, MaxSteps)
	case j.Bytes+x.Size() > MaxBytes:
		return tooLarge("the journal of the job is at its limit of %d bytes"+advice, MaxBytes)
	case j.Children+x.Count > MaxChildren:
		const text = "the journal of the job may have at most %d children" + advice
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(text, MaxChildren))
	}
	return nil
}

// Count adds entries to the sums of a journal.
func Count(j *state.Journal, entries []Entry) {
	for i := range entries {
		x := &entries[i]
		j.Length++
		j.Children += x.Count
		if x.isStep() {
			j.Steps++
		}
		if x.Kind == Child {
			j.ChildBytes += x.Size()
		} else {
			j.Bytes += x.Size()
		}
	}
}
