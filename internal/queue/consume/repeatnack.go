package consume

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"queend"
	"queend/internal/state"
)

// A nack ends its lease, so a repetition would be rejected. With version 2 of the API's defaults the
// cursor keeps the nack's results instead (R34). They are part of the logged state, because clients
// repeat a request above all after a restart or a change of leader.

// nackResults are the results that an item of such a request can have. Their indexes are part of the
// data format.
var nackResults = []AckResult{
	{LeaseReleased: true, Success: true},
	{LeaseReleased: true, Success: true, Noop: true},
	{LeaseReleased: true, Success: true, DLQ: true},
	{LeaseReleased: true, Success: true, Dropped: true},
	{LeaseReleased: true, Error: errPassed},
	{LeaseReleased: true, Error: errUnresolvable},
	{LeaseReleased: true, Error: errDelayStatus},
	{LeaseReleased: true, Error: errDelayRange},
}

// maxNackRuns bounds the runs of equal results that are kept, because every later claim logs them
// again with the cursor.
const maxNackRuns = 1024

// rememberNack keeps the results of entries if a nack among them has just ended their lease.
func (a *ackPlan) rememberNack(target *ackTarget, lease queend.ID, entries []ackEntry, results []AckResult) {
	cur := target.cursor
	if a.svc.engine.Config.APIDefaults < 2 || !a.ready || cur.HasLease() || cur.Settled == lease {
		return
	}
	nack := &state.Nack{Lease: lease, Items: hashItems(entries)}
	for _, r := range results {
		kind, last := slices.Index(nackResults, r), len(nack.Results)-1
		switch {
		case last >= 0 && int(nack.Results[last].Kind) == kind:
			nack.Results[last].Count++
		case kind < 0 || len(nack.Results) == maxNackRuns:
			return
		default:
			nack.Results = append(nack.Results, state.ResultRun{Kind: byte(kind), Count: 1})
		}
	}
	target.cursor = cur.Clone()
	target.cursor.Inflight.Nack = nack
}

// repeatNack returns the original results if entries repeat the nack that a cursor remembers, or else
// nil. Other items under that lease, such as an ack of the next message, must not appear to succeed.
func repeatNack(cur *state.Cursor, lease queend.ID, entries []ackEntry) []AckResult {
	nack := cur.InflightOrZero().Nack
	if nack == nil || nack.Lease != lease || nack.Items != hashItems(entries) {
		return nil
	}
	results := make([]AckResult, 0, len(entries))
	for _, run := range nack.Results {
		if int(run.Kind) >= len(nackResults) || run.Count > uint64(len(entries)-len(results)) {
			return nil
		}
		for range run.Count {
			results = append(results, nackResults[run.Kind])
		}
	}
	if len(results) < len(entries) {
		return nil
	}
	return results
}

// hashItems identifies the ids, statuses and delays of entries, in their order. The function is part
// of the data format.
func hashItems(entries []ackEntry) uint64 {
	h := fnv.New64a()
	var buf []byte
	for _, e := range entries {
		buf = binary.AppendVarint(append(buf[:0], byte(e.item.Signal)), e.item.DelayMS)
		buf = append(binary.AppendUvarint(buf, uint64(len(e.item.TxnID))), e.item.TxnID...)
		h.Write(buf) // a hash never fails
	}
	return h.Sum64()
}
