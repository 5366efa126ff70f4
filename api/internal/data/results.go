package data

import (
	"context"

	"queend/api/internal/httpx"
)

// StreamedItems is the number of results above which streamResults streams them.
const StreamedItems = 4096

// streamResults answers with an array of n results of a push, an ack or a transaction, with
// head and tail around it. The results refer to the body through their transaction ids, so
// those are copied before an answer is streamed.
func streamResults(r *httpx.Request, status int, head, tail string, n int, txnID func(i int) *[]byte, result func(dst []byte, i int) []byte) {
	var ids []byte
	for i := range n {
		id := txnID(i)
		if len(*id) > cap(ids)-len(ids) {
			ids = make([]byte, 0, max(len(*id), 64<<10))
		}
		ids = append(ids, *id...)
		*id = ids[len(ids)-len(*id):]
	}
	r.Stream(status, "answer", func(_ context.Context, o *httpx.Output) error {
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

// shouldStream reports whether an answer with n results is long enough for streamResults. The
// event loop gets only small requests and writes every answer whole.
func shouldStream(r *httpx.Request, n int) bool { return n > StreamedItems && r.Turn == nil }
