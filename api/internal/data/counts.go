package data

import (
	"cmp"
	"strconv"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// A client can ask for counts instead of one result for each item (B4, B5, B8).

// storeAndCount is store with counts in the response.
func (s *pushScratch) storeAndCount(r *httpx.Request) {
	if !s.allowed(r) {
		return
	}
	byStatus, err := s.pushCounting(r)
	if r.MustWait = err == engine.ErrMustWait; r.MustWait {
		return
	}
	if err != nil {
		refusePush(r, err)
		return
	}
	r.WriteJSON(201, func(dst []byte) []byte {
		dst = httpx.AppendInt(openCounts(dst, len(s.items)), "queued", byStatus[produce.PushQueued]+byStatus[produce.PushBuffered])
		dst = httpx.AppendInt(dst, "duplicate", byStatus[produce.PushDuplicate])
		return append(httpx.AppendInt(dst, "error", byStatus[produce.PushFailed]), '}')
	})
}

func (s *pushScratch) pushCounting(r *httpx.Request) (byStatus [len(pushStatusNames)]int64, err error) {
	ctx := r.Server.Pushes.For(r)
	if !shouldStream(r, len(s.items)) {
		results, err := s.push(ctx, r)
		for i := range results {
			byStatus[results[i].Status]++
		}
		return byStatus, err
	}
	receipts, err := r.Broker.Producer.PushMany(ctx, r.Tenant, r.Producer, s.items)
	if err != nil {
		return byStatus, err
	}
	idBuffer := make([]byte, 0, 36)
	for i := range s.items {
		byStatus[receipts.At(i, idBuffer).Status]++
	}
	return byStatus, nil
}

func openCounts(dst []byte, count int) []byte {
	return strconv.AppendInt(append(dst, `{"count":`...), int64(count), 10)
}

func appendAckCounts(dst []byte, results []consume.AckResult) []byte {
	failed, first := 0, ""
	for i := range results {
		if !results[i].Success {
			failed, first = failed+1, cmp.Or(first, results[i].Error)
		}
	}
	dst = httpx.AppendInt(openCounts(dst, len(results)), "success", int64(len(results)-failed))
	dst = httpx.AppendInt(dst, "failed", int64(failed))
	return append(httpx.AppendTextIf(dst, "error", failed > 0, first), '}')
}

// appendTxnCounts appends the members that stand for the results of a transaction's operations.
func appendTxnCounts(dst []byte, results []consume.TxnResult) []byte {
	var pushed, duplicate, acked int64
	for i := range results {
		switch {
		case !results[i].Push:
			acked++
		case results[i].Duplicate:
			duplicate++
		default:
			pushed++
		}
	}
	return httpx.AppendInt(httpx.AppendInt(httpx.AppendInt(dst, "pushed", pushed), "duplicate", duplicate), "acked", acked)
}
