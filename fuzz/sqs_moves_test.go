package fuzz

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"queend/internal/inspect"
	"queend/internal/state"
)

// sqsTask is the model of a task that returns dead letters to their queue (SQ49 to SQ52).
type sqsTask struct {
	sqsProgress
	handle    string
	startedAt int64
	left      []*sqsMessage
}

type sqsProgress struct {
	Status string
	Moved  int `json:"ApproximateNumberOfMessagesMoved"`
	ToMove int `json:"ApproximateNumberOfMessagesToMove"`
}

func (t *sqsTask) isRunning() bool { return t != nil && t.Status == "RUNNING" }

// take removes and returns the messages that can move now.
func (t *sqsTask) take(from *sqsQueue, now int64) (taken []*sqsMessage) {
	for _, m := range slices.Concat(from.runs(now)...) {
		if slices.Contains(t.left, m) {
			from.remove(m)
			taken = append(taken, m)
		}
	}
	t.Moved += len(taken)
	if !slices.ContainsFunc(t.left, from.has) {
		t.Status = "COMPLETED"
	} else if now > t.startedAt+36*3600*second {
		t.Status = "FAILED"
	}
	return taken
}

func (p *sqsPlay) ofTarget() object { return object{"SourceArn": "arn:aws:sqs:r:0:" + p.target.name} }

// callIf makes a request that must succeed if it is valid, and must otherwise be refused.
func (p *sqsPlay) callIf(valid bool, action string, request object, answer any) error {
	p.note("%s, valid: %t", action, valid)
	code, err := p.call(action, request, answer)
	if err == nil && code != map[bool]string{false: sqsInvalid}[valid] {
		err = fmt.Errorf("%s has the code %q", action, code)
	}
	return err
}

func (p *sqsPlay) startMove() error {
	valid := p.source.maxReceives > 0 && !p.task.isRunning()
	var got struct{ TaskHandle string }
	err := p.callIf(valid, "StartMessageMoveTask", p.ofTarget(), &got)
	if valid {
		left := slices.Clone(p.target.messages)
		p.task = &sqsTask{sqsProgress{"RUNNING", 0, len(left)}, got.TaskHandle, p.now.Load(), left}
	}
	return err
}

func (p *sqsPlay) cancelMove() error {
	if p.task == nil {
		return nil
	}
	valid := p.task.isRunning()
	if valid {
		p.task.Status = "CANCELLED"
	}
	return p.callIf(valid, "CancelMessageMoveTask", object{"TaskHandle": p.task.handle}, nil)
}

// followMoves does in the model what the background work must have done, and compares the task.
func (p *sqsPlay) followMoves() error {
	if p.task == nil {
		return nil
	}
	if p.task.isRunning() {
		if err := p.storeMoved(p.task.take(p.target, p.now.Load())); err != nil {
			return err
		}
	}
	var got struct{ Results []sqsProgress }
	err := p.callIf(true, "ListMessageMoveTasks", p.ofTarget(), &got)
	if err == nil && !slices.Equal(got.Results, []sqsProgress{p.task.sqsProgress}) {
		err = fmt.Errorf("the tasks are %+v, want %+v", got.Results, p.task.sqsProgress)
	}
	return err
}

// storeMoved adds messages to the source as new ones. Only their ids are taken from the broker.
func (p *sqsPlay) storeMoved(moved []*sqsMessage) error {
	q, now := p.source, p.now.Load()
	newest := inspect.MessagesQuery{Tenant: state.DefaultTenant, Queue: &q.name, Limit: len(moved)}
	page, err := p.b.Query.Messages(context.Background(), newest)
	if err != nil {
		return err
	}
	slices.Reverse(page.Messages)
	for _, old := range moved {
		i := slices.IndexFunc(page.Messages, func(m inspect.Message) bool {
			return string(m.Payload) == `"`+old.body+`"` && strings.HasPrefix(m.Partition, old.group)
		})
		if i < 0 || page.Messages[i].ID.String() == old.id {
			return fmt.Errorf("%s has not returned with a new id", old.body)
		}
		p.note("returned: %s", old.body)
		m := &sqsMessage{id: page.Messages[i].ID.String(), body: old.body, group: old.group, sentAt: now}
		if q.fifo {
			m.dedupID, m.dueAt = m.id, now+q.delay*second
		}
		q.messages, page.Messages = append(q.messages, m), slices.Delete(page.Messages, i, i+1)
	}
	return nil
}
