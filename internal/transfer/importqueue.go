package transfer

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"queend/client"
	"queend/internal/queue/header"
)

// heldOptions are the options that stay off during an import, each with the value that turns it off.
var heldOptions = map[string]string{
	"retentionEnabled": "false", "maxWaitTimeSeconds": "0", "maxMessages": "0", "maxBytes": "0",
}

// queue configures a queue with its heldOptions turned off. Otherwise retention would
// treat the groups imported so far as the only ones and remove messages that a later
// group has not read. It would also keep running while an import is interrupted. The limits
// would count consumed messages as backlog, because the groups come last.
func (m *importer) queue(v *exportLine) error {
	var options map[string]json.RawMessage
	if len(v.Options) > 0 {
		if err := json.Unmarshal(v.Options, &options); err != nil {
			return fmt.Errorf("options: %w", err)
		}
	}
	if options == nil {
		options = map[string]json.RawMessage{}
	}
	isSpread := options["spreadPartitions"] != nil && string(options["spreadPartitions"]) != "0"
	groups, err := m.groupsOf(v, isSpread)
	if err != nil {
		return err
	}
	if isSpread {
		migrateSpread(v.Queue, options, slices.Concat(groups, v.Groups))
		if v.Options, err = json.Marshal(options); err != nil {
			return err
		}
	}
	if err := m.notePlaintext(v.Queue, options); err != nil {
		return err
	}
	kept, err := m.keepSettings(v, options)
	if err != nil {
		return err
	}
	hold, hasPools := false, string(options["delivery"]) == `"parallel"`
	if hasPools && string(options["dedupWindowSeconds"]) == "0" && !slices.Contains(kept, "dedupWindowSeconds") {
		// A standard queue of SQS has no window, and a timer that is also in the export as a message would repeat it.
		delete(options, "dedupWindowSeconds")
		hold = true
	}
	for name, off := range heldOptions {
		// If one that is kept were turned off, an interrupted import would forget it.
		if value, set := options[name]; set && string(value) != off && !slices.Contains(kept, name) {
			options[name], hold = json.RawMessage(off), true
		}
	}
	warnings, err := m.setOptions(v, options)
	if err != nil {
		return err
	}
	for _, text := range warnings {
		// configure has reported unknown options. The other warnings also applied to the source
		// queue, or concern the retention that was just turned off.
		if strings.Contains(text, "encryptionEnabled is now") || strings.HasPrefix(text, "delivery stays") {
			m.Note("queue %q: %s", v.Queue, text)
		}
	}
	// An earlier export of the same input may have had this queue.
	m.retentionOff = slices.DeleteFunc(m.retentionOff, func(old exportLine) bool { return old.Queue == v.Queue })
	m.notePriorities(v, string(options["priorities"]) == "true")
	if hold {
		m.retentionOff = append(m.retentionOff, *v)
	}
	if err := m.register(v.Queue, groups...); err != nil {
		return err
	}
	if m.deleted { // a worker may have registered its group just before, and have missed messages
		if err := m.readGroupStarts(); err != nil {
			return err
		}
	}
	if err := m.pauseAgain(v, groups); err != nil || len(v.Annotations) == 0 {
		return err
	}
	return m.sendImport(client.Import{Queue: v.Queue, Annotations: v.Annotations})
}

// migrateSpread changes the options of an exported spread queue as a start changes those of a stored one (P11).
func migrateSpread(queue string, options map[string]json.RawMessage, groups []client.ImportedGroup) {
	conflates := slices.ContainsFunc(groups, func(g client.ImportedGroup) bool { return g.Conflation })
	if conflates || strings.HasSuffix(queue, header.FIFOSuffix) {
		options["ackMode"] = json.RawMessage(`"individual"`)
	} else {
		options["delivery"] = json.RawMessage(`"parallel"`)
	}
	delete(options, "spreadPartitions")
}

// resumeRetention gives the queues the options that they were exported with.
func (m *importer) resumeRetention() (failed error) {
	m.retentionOff = slices.DeleteFunc(m.retentionOff, func(v exportLine) bool {
		err := m.checkRemoval(&v)
		if err == nil {
			_, err = m.setOptions(&v, v.Options)
		}
		if err != nil && failed == nil {
			failed = fmt.Errorf("queue %q: %w", v.Queue, err)
		}
		return err == nil
	})
	return failed
}

func (m *importer) setOptions(v *exportLine, options any) (warnings []string, err error) {
	if v.Merge {
		return m.configure(map[string]any{"queue": v.Queue, "mode": "merge", "options": options})
	}
	return m.configure(map[string]any{
		"queue": v.Queue, "namespace": v.Namespace, "task": v.Task, "mode": "replace", "options": options,
	})
}

func (m *importer) configure(body map[string]any) (warnings []string, err error) {
	ctx, cancel := m.Context(0)
	defer cancel()
	var reply struct{ Warnings []string }
	body["requireKey"] = true
	err = m.Post(ctx, "/api/v1/configure", body, &reply)
	for _, text := range reply.Warnings {
		name, unknown := strings.CutSuffix(text, " is ignored: there is no such option")
		if unknown && !m.unknownOptions[name] {
			m.unknownOptions[name] = true
			m.Note("the broker has no option %q, so the queues are imported without it", name)
		}
	}
	return reply.Warnings, err
}
