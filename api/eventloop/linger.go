package eventloop

// luck decides whether a turn that can wait does. Waiting pays only while requests
// come often and by themselves. On a quiet server it is for nothing, and so it is for a
// client that sends the next request when it has the answer. So turns go on waiting as
// long as a third of them are joined, and otherwise try now and then.
//
// It counts the waits in vain that are left after the next one; below 0, the turns
// that do not wait. The zero value tries once.
type luck int

const (
	luckJoined = 2   // waits in vain that one with success makes up for
	luckMost   = 16  // waits in vain in a row, when the load has ended
	luckPause  = 200 // turns between two tries
)

// try reports whether a turn that can wait should.
func (l *luck) try() bool {
	if *l < 0 {
		*l++
		return false
	}
	return true
}

// waited is told whether a turn that has waited was joined.
func (l *luck) waited(joined bool) {
	switch {
	case joined:
		*l = min(*l+luckJoined, luckMost-1)
	case *l == 0:
		*l = -luckPause
	default:
		*l--
	}
}
