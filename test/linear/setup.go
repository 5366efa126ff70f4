package linear

import (
	"errors"
	"math/rand/v2"
	"time"
)

// longestLease is the longest lease or extension that clients request.
const longestLease = 2 * time.Second

// NewCell returns a cell with random options, whose clients wait up to pause between their calls.
func NewCell(queue string, pause time.Duration, rng *rand.Rand) *Cell {
	return &Cell{
		queue: queue, began: time.Now(), pause: pause, leases: map[string]int32{}, texts: []string{""},
		model: cellModel{retryLimit: int32(rng.IntN(3)), dlqOn: rng.IntN(3) > 0},
	}
}

// Begin creates the queue, with a message in each partition, and registers each group.
func (c *Cell) Begin(target *Target) error {
	w := c.newWorker(target, 0, nil)
	defer w.http.close()
	if err := w.http.connect(); err != nil {
		return err
	}
	options := map[string]any{
		"retryLimit": w.c.model.retryLimit, "deadLetterQueue": w.c.model.dlqOn, "dlqAfterMaxRetries": w.c.model.dlqOn, "leaseTime": 1,
	}
	var answer struct{ Configured bool }
	if _, err := w.http.call("POST", "/api/v1/configure", map[string]any{"queue": w.c.queue, "options": options}, 0, &answer); err != nil {
		return err
	}
	var err error
	for p := range parts {
		err = errors.Join(err, w.c.do(w.http, &op{client: w.id, kind: opPush, part: p, msgs: []int{w.c.newMsg()}}, 0))
	}
	for g := range groups {
		for p := range parts {
			o := &op{client: w.id, kind: opPop, group: g, part: p, batch: 1, partitions: 1, seconds: 1}
			err = errors.Join(err, w.c.do(w.http, o, 0))
		}
	}
	return err
}

// Finish acks everything that is left, and reads the final state. Every lease must be over soon.
func (c *Cell) Finish(target *Target) error {
	w := c.newWorker(target, 0, nil)
	defer w.http.close()
	for end := time.Now().Add(2*longestLease + patience); ; {
		left := false
		for g := range groups {
			pending, err := w.pending(g)
			if err != nil {
				return err
			}
			left = left || pending > 0
			if pending == 0 {
				continue
			}
			o := &op{client: w.id, kind: opPop, group: g, part: -1, batch: 20, partitions: parts, seconds: 2, patient: true}
			if err := w.c.do(w.http, o, 0); err != nil {
				return err
			}
			if len(o.runs) == 0 {
				continue
			}
			ack := &op{client: w.id, kind: opAck, group: g}
			for _, r := range o.runs {
				all := numbers(r.msgs)
				ack.items = append(ack.items, ackOne{msgRef{r.part, all[len(all)-1]}, completed, o.got})
			}
			if err := w.c.do(w.http, ack, 0); err != nil {
				return err
			}
		}
		if !left {
			break
		}
		if time.Now().After(end) {
			return errors.New("the groups do not get what is left")
		}
	}
	for p := range parts {
		if err := w.c.do(w.http, &op{client: w.id, kind: opRead, part: p}, 0); err != nil {
			return err
		}
	}
	return w.c.do(w.http, &op{client: w.id, kind: opDeadLetters}, 0)
}

// pending returns how many messages a group has not consumed.
func (w *worker) pending(group int) (int, error) {
	if err := w.http.connect(); err != nil {
		return 0, err
	}
	name := groupNames[group]
	if name == "" {
		name = "__QUEUE_MODE__"
	}
	var answer struct{ Pending int }
	_, err := w.http.call("GET", "/api/v1/resources/queues/"+w.c.queue+"/depth?group="+name, nil, 0, &answer)
	return answer.Pending, err
}
