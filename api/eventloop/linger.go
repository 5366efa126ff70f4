package eventloop

// lingerBackoff decides whether a batch that may linger for more requests does so. Lingering pays
// only while requests arrive often and independently. It is useless on a quiet server, or for a
// client that sends its next request only after the response. So the loop keeps lingering while a
// third of the waits are joined by an urgent request, and otherwise probes occasionally.
//
// Zero or more: useless waits still allowed after the next. Negative: batches to skip before
// waiting again. The zero value tries once.
type lingerBackoff int

const (
	lingerCredit    = 2   // useless waits that one useful wait makes up for
	lingerMaxMisses = 16  // most useless waits in a row
	lingerPause     = 200 // batches between two probes
)

// shouldWait reports whether this batch should linger.
func (l *lingerBackoff) shouldWait() bool {
	if *l < 0 {
		*l++
		return false
	}
	return true
}

// record notes whether an urgent request joined the batch during its wait.
func (l *lingerBackoff) record(joined bool) {
	switch {
	case joined:
		*l = min(*l+lingerCredit, lingerMaxMisses-1)
	case *l == 0:
		*l = -lingerPause
	default:
		*l--
	}
}
