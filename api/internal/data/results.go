package data

import (
	"context"

	"queend/api/internal/httpx"
)

// StreamedItems is the number of results above which a response is streamed.
const StreamedItems = 4096

// streamResults streams an array of the n results of a push or an ack, between head and
// tail. It first copies their transaction ids, which alias the request body.
func streamResults(r *httpx.Request, status int, head, tail string, n int, txnID func(i int) *[]byte, result func(dst []byte, i int) []byte) {
	copyIDs(n, txnID)
	streamList(r, status, head, tail, n, result)
}

// copyIDs replaces n transaction ids by copies.
func copyIDs(n int, txnID func(i int) *[]byte) {
	var ids []byte
	for i := range n {
		id := txnID(i)
		if len(*id) > cap(ids)-len(ids) {
			ids = make([]byte, 0, max(len(*id), 64<<10))
		}
		ids = append(ids, *id...)
		*id = ids[len(ids)-len(*id):]
	}
}

// streamList is streamResults for results that do not point into the request.
func streamList(r *httpx.Request, status int, head, tail string, n int, result func(dst []byte, i int) []byte) {
	r.Ctx.SetStatusCode(status)
	r.Stream("answer", func(_ context.Context, o *httpx.Output) error {
		o.Text(head + "[")
		for i := range n {
			if err := o.Next(); err != nil {
				return err
			}
			o.Buf = result(o.Buf, i)
		}
		o.Text("]" + tail)
		return nil
	})
}

// shouldStream reports whether n results need streamResults. The fast path never streams; its
// requests are small.
func shouldStream(r *httpx.Request, n int) bool { return n > StreamedItems && r.Batch == nil }
