package upgrade

import (
	"fmt"
	"strconv"

	"gotest.tools/v3/assert"
)

// keyWriter overwrites some keys in turn, each time on the condition that the key has the version
// that it was told.
type keyWriter struct {
	c      *client
	writes int
	told   [16]outcome
}

func (w *keyWriter) step() (bool, error) {
	key, value := w.writes%len(w.told), strconv.Itoa(w.writes)
	got, repeated, err := w.c.operate("kv", object{
		"op": "put", "ns": "load", "key": strconv.Itoa(key), "value": value, "forever": true, "expect": w.told[key].Version,
	})
	if err != nil {
		return false, err
	}
	if got.Value != value || got.Version <= w.told[key].Version || !got.Applied && !repeated {
		return false, fmt.Errorf("key %d was %+v, and a put of %s got %+v", key, w.told[key], value, got)
	}
	w.told[key] = got
	w.writes++
	return true, nil
}

func (w *keyWriter) check() {
	for key, want := range w.told {
		got := w.c.mustOperate("kv", object{"op": "get", "ns": "load", "key": strconv.Itoa(key)})
		assert.Assert(w.c.t, got.Value == want.Value && got.Version == want.Version, "got %+v, want %+v", got, want)
	}
}

// locker passes a lock from one owner to the next. Nobody else may get it while it is held, and its
// tokens must rise.
type locker struct {
	c     *client
	token int // of the current owner, or 0 before the first
}

func acquire(name, owner string) object {
	return object{"op": "acquire", "name": name, "owner": owner, "ttlSeconds": 3600}
}

func (l *locker) step() (bool, error) {
	request := acquire("load", fmt.Sprint("after-", l.token))
	if l.token > 0 {
		if got, _, err := l.c.operate("locks", request); err != nil || got.Acquired {
			return false, fmt.Errorf("a rival of token %d got %+v (error: %v)", l.token, got, err)
		}
		got, repeated, err := l.c.operate("locks", object{"op": "release", "name": "load", "token": l.token})
		if err != nil || !got.Released && !repeated {
			return false, fmt.Errorf("the release of token %d got %+v (error: %v)", l.token, got, err)
		}
	}
	got, _, err := l.c.operate("locks", request)
	if err != nil || !got.Acquired || got.Token <= l.token {
		return false, fmt.Errorf("the successor of token %d got %+v (error: %v)", l.token, got, err)
	}
	l.token = got.Token
	return true, nil
}

func (l *locker) check() {
	_, err := l.step()
	assert.NilError(l.c.t, err)
}

// scheduler sets timers that are due so soon that some are pending at every restart, and others fire
// during it. Their queue detects no duplicates, so it shows a timer that has fired twice.
type scheduler struct {
	c            *client
	acknowledged []bool // for each timer that was sent
}

// schedule returns an operation whose message is like those of item.
func schedule(queue, id string, delayMs int) object {
	payload := []byte(strconv.Quote(id))
	return object{"op": "schedule", "queue": queue, "timerKey": id, "txn": id, "delayMs": delayMs, "payload": payload}
}

func (s *scheduler) step() (bool, error) {
	op := schedule("fired", strconv.Itoa(len(s.acknowledged)), 300)
	err := s.c.try("POST /api/v1/timers", object{"operations": []object{op}}, nil)
	s.acknowledged = append(s.acknowledged, err == nil)
	return err == nil, err
}

func (s *scheduler) check() {
	await(s.c.t, "all timers have fired", func() bool {
		var pending struct{ Rows []object }
		s.c.must("GET /api/v1/timers/fired", nil, &pending)
		return len(pending.Rows) == 0
	})
	fired := map[string]int{}
	for _, r := range s.c.fetch("fired", "Default") {
		assert.Equal(s.c.t, r.Payload, r.TransactionID)
		fired[r.TransactionID]++
	}
	for i, acknowledged := range s.acknowledged {
		times := fired[strconv.Itoa(i)]
		assert.Assert(s.c.t, times == 1 || times == 0 && !acknowledged, "timer %d has fired %d times", i, times)
	}
}
