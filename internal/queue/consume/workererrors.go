package consume

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// maxStoredError is how many bytes of an error text a cursor keeps.
const maxStoredError = 512

// reported returns the first errors that a call gives for the messages which it hands back (A5).
func (s *settling) reported(committed queend.Offset, verdicts []verdict) (all []state.WorkerError) {
	previous := "" // the text of the last error, as it was sent
	for i := range verdicts {
		v, n := &verdicts[i], len(all)
		switch {
		case v.at <= committed || v.signal == Completed || v.text == "":
		case n > 0 && v.at == all[n-1].Last+1 && v.text == previous:
			all[n-1].Last = v.at
		case n == state.MaxWorkerErrors:
			return all
		default:
			all = append(all, state.WorkerError{First: v.at, Last: v.at, Text: s.errorForm(v.text, s.opts)})
			previous = v.text
		}
	}
	return all
}

// storedError returns an error text as a cursor stores it. The text is encrypted whenever there is a
// key, because the message may be from a time when its queue was encrypted, which only a read can tell.
func (svc *Service) storedError(text string, opts *state.Options) string {
	text = delivery.Shorten(text, maxStoredError)
	if svc.engine.Keys.HasKey || opts.EncryptionEnabled {
		return svc.engine.Keys.EncryptText(text)
	}
	return text
}
