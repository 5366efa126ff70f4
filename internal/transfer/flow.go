package transfer

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"queend/client"
	"queend/internal/cli/remote"
	"queend/internal/state"
)

// flows writes the flow policies of a queue, also those of groups that do not exist yet. A server that has no
// flow policies answers 404.
func (e *exporter) flows(queue string) error {
	err := remote.EachPage(func(after string, _ int) ([]string, string, error) {
		ctx, cancel := e.Context(0)
		defer cancel()
		groups, next, err := e.FlowGroups(ctx, queue, after)
		if remote.HasStatus(err, http.StatusNotFound) {
			err = nil
		}
		return groups, next, err
	}, func(group *string) error {
		return e.flow(client.Subscription{Queue: queue, Group: *group})
	})
	if err != nil {
		return fmt.Errorf("flow policies: %w", err)
	}
	return nil
}

// flow writes one policy, and then its keys that have an override or a pause.
func (e *exporter) flow(s client.Subscription) error {
	f, err := remote.Request(e.Remote, e.Flow, s)
	if err != nil || !f.Exists() {
		return err
	}
	if err := e.line(exportLine{Kind: "flow", Queue: s.Queue, Group: s.Group, Policy: &f.FlowPolicy}); err != nil {
		return err
	}
	policy := state.FlowPolicy{KeySeparator: f.KeySeparator}
	return remote.EachPage(e.FlowKeyPages(s, nil), func(k *client.FlowKey) error {
		v := exportLine{Kind: "flowKey", Queue: s.Queue, Group: s.Group, Key: k.Key, Override: k.Override}
		if v.Paused = k.HeldBy == "key_paused"; v.Paused {
			v.Until = k.Until
		}
		switch {
		case v.Override == nil && !v.Paused:
			return nil
		case policy.KeyOf(k.Key) != k.Key: // it is from before a change of the separator, and an import would refuse it
			e.Note("key %q of group %q on queue %q was not exported: it contains the separator, so no partition has it", k.Key, s.Group, s.Queue)
			return nil
		}
		return e.line(v)
	})
}

func (m *importer) flow(v *exportLine) error {
	if v.Policy == nil {
		return errors.New(`the flow has no "policy"`)
	}
	if keeps, err := m.keepsFlow(v); keeps || err != nil {
		return err
	}
	ctx, cancel := m.Context(0)
	defer cancel()
	_, err := m.SetFlow(ctx, client.Subscription{Queue: v.Queue, Group: v.Group}, *v.Policy)
	return err
}

// flowKeysPerRequest is the broker's limit. Each request makes one entry in the audit trail.
const flowKeysPerRequest = 1000

// flowKeyBatch is the pending keys of one queue.
type flowKeyBatch struct {
	queue     string
	keys      []client.ImportedFlowKey
	locations []string
}

// addFlowKey adds the override of a key to the batch, and its pause unless that has ended.
func (m *importer) addFlowKey(v *exportLine) error {
	k := client.ImportedFlowKey{Group: v.Group, Key: v.Key, Override: v.Override, Paused: v.Paused}
	if m.overridden[flowKeyName{v.Queue, v.Group, v.Key}] {
		k.Override = nil
	}
	if v.Until != "" {
		until, err := timeOfMember("until", v.Until)
		if err != nil {
			return err
		}
		if left := time.Until(until); left <= 0 {
			k.Paused = false
		} else if k.Paused {
			k.Seconds = int64(math.Ceil(left.Seconds()))
		}
	}
	if k.Override == nil && !k.Paused {
		return nil
	}
	b := &m.flowKeys
	repeats := func(earlier client.ImportedFlowKey) bool { return earlier.Key == k.Key }
	if v.Queue != b.queue || len(b.keys) == flowKeysPerRequest || slices.ContainsFunc(b.keys, repeats) {
		if err := m.storeFlowKeys(); err != nil {
			return err
		}
	}
	b.queue, b.keys, b.locations = v.Queue, append(b.keys, k), append(b.locations, m.location)
	return nil
}

// storeFlowKeys sends the pending keys.
func (m *importer) storeFlowKeys() error {
	b := m.flowKeys
	if m.flowKeys = (flowKeyBatch{}); len(b.keys) == 0 {
		return nil
	}
	at, err := new(remote.BatchLimit).Send(len(b.keys), func(from, to int) error {
		return m.sendImport(client.Import{Queue: b.queue, FlowKeys: b.keys[from:to]})
	})
	if err != nil {
		return located(b.locations[at], err)
	}
	return nil
}
