//go:build linux

package crash

import (
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/log"
	"queend/test/fusedisk"
)

// session is a broker on a disk and the history of calls to it.
type session struct {
	t      *testing.T
	d      *fusedisk.Disk
	c      *child
	h      *history
	ahead  int64 // offset of the clock, in microseconds
	sync   log.SyncMode
	writer log.Writer
	bucket bool
	errs   []string // errors that calls returned
}

// writerOf alternates between the two writers of the log.
func writerOf(n int) log.Writer { return []log.Writer{log.WriterDirect, log.WriterTidwall}[n%2] }

// open starts a broker on a disk that was not used yet. It reports whether it
// became ready.
func (s *session) open(m *fusedisk.Mount, manual bool) (ok bool) {
	s.t.Helper()
	path := m.Put(s.d)
	s.c, ok = startChild(s.t, childSettings{Dir: path + "/data", Manual: manual, Ahead: s.ahead, Sync: s.sync, Writer: s.writer, Bucket: s.bucket})
	return ok
}

// do makes a call that must get a response. If the disk has a fault, the call may instead end
// the script.
func (s *session) do(c call) reply {
	s.t.Helper()
	r, ok := s.h.do(s.d, s.c, c)
	if s.d.Fail != nil {
		return s.despite(r, ok)
	}
	if !ok || r.Refused != "" {
		s.t.Fatalf("%s %s: answered: %v, %s%s", c.Op, c.Queue, ok, r.Err, r.Refused)
	}
	return r
}

// gone is the panic value that ends a script when its broker has exited.
type gone struct{}

// despite handles a reply from a broker on a failing disk. The script treats a call with an
// unknown outcome like an empty response.
func (s *session) despite(r reply, ok bool) reply {
	if ok || r.Err != "" {
		s.errs = append(s.errs, r.Err)
		return r
	}
	panic(gone{})
}

// through runs a script and reports whether the broker survived to its end.
func (s *session) through(script func(*session)) (whole bool) {
	defer func() {
		if r := recover(); r != nil {
			if r != (gone{}) {
				panic(r)
			}
			whole = false
		}
	}()
	script(s)
	return true
}

func (s *session) advance(seconds int64) {
	s.ahead += seconds * state.Second
	s.do(call{Op: "advance", N: seconds})
}

// checkpoint flushes the messages and writes a checkpoint.
func (s *session) checkpoint() {
	s.advance(2)
	s.do(call{Op: "maintain"})
}

// acks builds acks with the same signal for all messages of a pop.
func acks(r reply, signal consume.Signal) []ackItem {
	var out []ackItem
	for _, m := range r.Messages {
		out = append(out, ackItem{
			Txn: m.Txn, PartID: m.PartID, Lease: r.Lease, Signal: signal, Queue: m.Queue, Part: m.Part, Offset: m.Offset,
		})
	}
	return out
}
