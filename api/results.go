package api

import "context"

// streamedItems is the number of results above which streamResults streams them.
const streamedItems = 4096

// streamResults answers with an array of n results of a push, an ack or a transaction, with
// head and tail around it. The results refer to the body through their transaction ids, so
// those are copied before an answer is streamed.
func streamResults(r *request, status int, head, tail string, n int, txnID func(i int) *[]byte, result func(dst []byte, i int) []byte) {
	var ids []byte
	for i := range n {
		id := txnID(i)
		if len(*id) > cap(ids)-len(ids) {
			ids = make([]byte, 0, max(len(*id), 64<<10))
		}
		ids = append(ids, *id...)
		*id = ids[len(ids)-len(*id):]
	}
	r.stream(status, "answer", func(_ context.Context, o *output) error {
		o.text(head + "[")
		for i := range n {
			if err := o.next(); err != nil {
				return err
			}
			o.buf = result(o.buf, i)
		}
		o.text("]" + tail)
		return nil
	})
}

// shouldStream reports whether an answer with n results is long enough for streamResults. The
// event loop gets only small requests and writes every answer whole.
func shouldStream(r *request, n int) bool { return n > streamedItems && r.turn == nil }
