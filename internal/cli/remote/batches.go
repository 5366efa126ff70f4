package remote

import (
	"errors"
	"net/http"

	"queend/client"
)

// BatchLimit is the maximum number of items in one request; 0 means no limit. It
// adapts to the body limit of the broker or of a proxy, which a client cannot query.
type BatchLimit int

// Send sends n items in order, in as many requests as necessary. request sends the
// items in [from, to). A 413 response stores nothing, so those items are sent again in
// halves. On an error, send also returns the index of the first unsent item.
func (l *BatchLimit) Send(n int, request func(from, to int) error) (int, error) {
	// Grow again, in case only a few large items made the limit shrink.
	if *l > 0 && int(*l) < n {
		*l += *l/4 + 1
	}
	for from := 0; ; {
		to := n
		if *l > 0 {
			to = min(n, from+int(*l))
		}
		switch err := request(from, to); {
		case HasStatus(err, http.StatusRequestEntityTooLarge) && to-from > 1:
			*l = BatchLimit((to - from) / 2)
		case err != nil:
			return from, err
		case to == n:
			return n, nil
		default:
			from = to
		}
	}
}

// HasStatus reports whether err is an error response with the given HTTP status.
func HasStatus(err error, status int) bool {
	var failure *client.Error
	return errors.As(err, &failure) && failure.Status == status
}
