package remote

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// For many reads, the broker responds in the same way whether a queue is empty, does
// not exist, or is paused. The functions in this file find out which it is and explain
// it on the standard error. They only add to a result that is already there, so they
// ignore a lookup that fails, for example for lack of a role.

// The error codes of a read by offset.
const (
	unknownQueue = "UNKNOWN_TOPIC_OR_PARTITION"
	OutOfRange   = "OFFSET_OUT_OF_RANGE"
)

// missing returns a message if the queue does not exist, or if the given partition has
// never had a message. Otherwise it returns "".
func (r *Remote) missing(queue, partition string) string {
	found, err := Request(r, r.FindOffsets, []client.Moment{{Queue: queue, Partition: partition, Time: endOfTime}})
	switch {
	case err != nil:
		return ""
	case found[0].Error == unknownQueue:
		return r.noSuchQueue(queue).Error()
	case partition != "" && found[0].HighWatermark == 0 && !r.hasPool(queue, partition):
		return fmt.Sprintf("queue %q has no partition %q that ever had a message", queue, partition)
	}
	return ""
}

// nameMissing replaces a 404 with an error that names the unknown queue or partition, if a queue was given.
func (r *Remote) nameMissing(queue, partition string, err error) error {
	if queue != "" && lacksResource(err) {
		if text := r.missing(queue, partition); text != "" {
			return errors.New(text)
		}
	}
	return err
}

// endOfTime is later than every message, so a search for it reads none.
const endOfTime = "2200-01-01T00:00:00Z"

// pauses describes the maintenance modes that are on, "" when there are none.
func (r *Remote) pauses() string {
	ctx, cancel := r.Context(0)
	defer cancel()
	m, err := r.Maintenance(ctx)
	if err != nil {
		return ""
	}
	var on []string
	if m.PopMaintenanceMode {
		on = append(on, PopsPaused)
	}
	if m.MaintenanceMode || m.BufferedMessages > 0 {
		on = append(on, fmt.Sprintf("pushes are paused by maintenance: %d buffered messages are not in their queues yet", m.BufferedMessages))
	}
	return strings.Join(on, "; ")
}

const PopsPaused = "pops are paused: pop maintenance is on"

// NotePauses reports the maintenance modes that are on.
func (r *Remote) NotePauses() {
	if text := r.pauses(); text != "" {
		r.Note("%s", text)
	}
}

// explainEmpty reports why a queue has none of the things that the user asked for.
func (r *Remote) explainEmpty(things, queue, partition string) {
	if text := r.missing(queue, partition); text != "" {
		r.Note("%s", text)
	} else {
		r.Note("no %s in queue %q", things, queue)
	}
	r.NotePauses()
}

// noteStart warns a worker before its first pop if the queue does not exist, or if its
// group is new and will skip stored messages.
func (r *Remote) noteStart(queue, group, mode string) {
	q, err := r.findQueue(queue)
	if errors.Is(err, unknownQueueError(queue)) {
		r.Note("%v; waiting for its first message", err)
	}
	if err != nil || q.Totals.Total == 0 || group == "" || group == client.DefaultGroup || mode == "all" {
		return
	}
	groups, err := r.groupsOf(queue)
	if err != nil || slices.ContainsFunc(groups, func(g client.Group) bool { return g.Name == group }) {
		return
	}
	how := "with -mode new"
	if mode == "" {
		how = "without -mode all, unless that is the broker's default,"
	}
	r.Note("group %q is new, and %s it skips %s; to get them, run: %s", group, how, command.Count(int(q.Totals.Total), "stored message"),
		r.commandLine("group seek", []string{"-to", "beginning"}, group, queue))
}

// notePausedKeys reports the keys of a group's flow policy that are paused.
func (r *Remote) notePausedKeys(s client.Subscription) {
	var paused []string
	err := EachPage(r.FlowKeyPages(s, nil), func(k *client.FlowKey) error {
		if k.HeldBy == "key_paused" {
			paused = append(paused, k.Key)
		}
		return nil
	})
	if err != nil || len(paused) == 0 {
		return
	}
	keys := "1 key is"
	if len(paused) > 1 {
		keys = fmt.Sprint(len(paused), " keys are")
	}
	r.Note("%s still paused; to resume %q, run: %s", keys, paused[0], r.commandLine("group resume", []string{"-key", paused[0]}, s.Group, s.Queue))
}

// QueueFailed reports an error together with the name of its queue, and returns the
// exit code.
func (r *Remote) QueueFailed(queue string, err error) int {
	if text := r.missing(queue, ""); text != "" {
		if !lacksResource(err) {
			text += ": " + err.Error()
		}
		r.Note("%s", text)
		r.NotePauses()
		return exit.Failure
	}
	return r.Failed(fmt.Errorf("queue %q: %w", queue, err))
}

// NoteWrongKey warns if the broker has found data that it cannot decrypt, and reports whether it has. It shows dead
// letters and timers as ciphertext then. Call it after the command's own reads, because they may find such data.
func (r *Remote) NoteWrongKey(consequence string) bool {
	ctx, cancel := r.Context(0)
	defer cancel()
	var health struct{ EncryptionError string }
	if err := r.Get(ctx, client.Path("health"), nil, &health); err == nil && health.EncryptionError != "" {
		r.Note("%s. The broker reports: %s", consequence, health.EncryptionError)
	}
	return health.EncryptionError != ""
}
