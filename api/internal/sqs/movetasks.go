package sqs

import (
	"context"
	"encoding/base64"
	"encoding/json"

	"queend/api/internal/httpx"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

var (
	rateLimit  = limit{"MaxNumberOfMessagesPerSecond", 1, 500, "Must be between 1 and 500, if provided."}
	tasksLimit = limit{"MaxResults", 1, 10, "Must be between 1 and 10, if provided."}
)

// queueAt returns the queue whose ARN is the value of a parameter.
func (c *call) queueAt(parameter string, arn []byte) (queue, error) {
	name := queueOfARN(string(arn))
	switch {
	case len(arn) == 0:
		return queue{}, missing(parameter)
	case name == "":
		return queue{}, invalidValue(parameter, arn, "It is not the ARN of a queue.")
	}
	q, err := c.queueNamed(name)
	if isNotFound(err) {
		err = noSuchResource.with("The resource that you specified for the %s parameter doesn't exist.", parameter)
	}
	return q, err
}

var _ = add("StartMessageMoveTask", httpx.ReadWrite, startMoveTask)

// startMoveTask follows SQ49.
func startMoveTask(c *call) error {
	source, err := c.queueAt("SourceArn", c.in.sourceARN)
	if err != nil {
		return err
	}
	task, err := c.routeFrom(source)
	if err != nil {
		return err
	}
	task.PerSecond, err = rateLimit.read(c.in.perSecond, 0)
	if err != nil {
		return err
	}
	counts, err := c.count(source)
	if err != nil {
		return err
	}
	task.ToMove = counts[0] + counts[1] + counts[2]
	details := map[string]any{"moveTask": "started", "messages": task.ToMove}
	if task.Destination != "" {
		details["destination"] = task.Destination
	}
	c.change = &httpx.Change{Action: "dlq.replay", Queue: source.Name, Details: details}
	id, err := c.Broker.Redrives.Start(c.ctx, c.Tenant, source.Name, task)
	c.out.text("TaskHandle", taskHandle(id, c.endpoint().arn(source.Name)))
	return err
}

// routeFrom returns a task that has the queues to which the caller may move the messages of a source.
func (c *call) routeFrom(source queue) (task deadletter.RedriveTask, err error) {
	isTarget := false
	for setup := range c.Broker.Admin.Setups(context.Background(), c.Tenant) { // also those outside of the claim
		if policyIn(setup.Annotations).target() != source.Name {
			continue
		}
		isTarget = true
		if c.Scope().Allows(setup.Name) {
			task.Origins = append(task.Origins, setup.Name)
		}
	}
	switch {
	case !isTarget:
		return task, invalidParameter.with("Source queue must be configured as a Dead Letter Queue.")
	case len(c.in.destinationARN) > 0:
		return c.routeToDestination(source)
	case task.Origins == nil:
		return task, accessDenied.with("The token may use none of the queues that have this dead-letter queue.")
	}
	return task, nil
}

func (c *call) routeToDestination(source queue) (task deadletter.RedriveTask, err error) {
	destination, err := c.queueAt("DestinationArn", c.in.destinationARN)
	switch {
	case err != nil:
		return task, err
	case destination.isFIFO() != source.isFIFO(), destination.Name == source.Name:
		return task, invalidValue("DestinationArn", c.in.destinationARN, "Must be another queue of the source's type.")
	}
	return deadletter.RedriveTask{Destination: destination.Name}, nil
}

var _ = add("ListMessageMoveTasks", httpx.ReadOnly, listMoveTasks)

// listMoveTasks follows SQ52.
func listMoveTasks(c *call) error {
	source, err := c.queueAt("SourceArn", c.in.sourceARN)
	if err != nil {
		return err
	}
	most, err := tasksLimit.read(c.in.maxResults, 1)
	if err != nil {
		return err
	}
	tasks, err := c.Broker.Redrives.List(c.ctx, c.Tenant, source.Name)
	c.out.list("Results", "ListMessageMoveTasksResultEntry", min(len(tasks), int(most)), func(i int) {
		c.out.object(func() { c.writeTask(source, &tasks[i]) })
	})
	return err
}

func (c *call) writeTask(source queue, task *deadletter.RedriveTask) {
	o, e := &c.out, c.endpoint()
	if task.IsRunning() {
		o.text("TaskHandle", taskHandle(task.ID, e.arn(source.Name)))
	}
	o.text("Status", task.Status)
	o.text("SourceArn", e.arn(source.Name))
	if task.Destination != "" && c.Scope().Allows(task.Destination) {
		o.text("DestinationArn", e.arn(task.Destination))
	}
	if task.PerSecond > 0 {
		o.number(rateLimit.name, task.PerSecond)
	}
	o.number(countPrefix+"Moved", task.Moved)
	o.number(countPrefix+"ToMove", task.ToMove)
	if task.Failure != "" {
		o.text("FailureReason", task.Failure)
	}
	o.number("StartedTimestamp", c.Clock().Wall(task.Started)/state.Millisecond)
}

var _ = add("CancelMessageMoveTask", httpx.ReadWrite, cancelMoveTask)

func cancelMoveTask(c *call) error {
	id, arn, err := parseTaskHandle(c.in.taskHandle)
	if err != nil {
		return invalidParameter.with("Value for parameter TaskHandle is invalid.")
	}
	source, err := c.queueAt("SourceArn", []byte(arn))
	if err != nil {
		return err
	}
	moved, err := c.Broker.Redrives.Cancel(c.ctx, c.Tenant, source.Name, id)
	if isNotFound(err) {
		return noSuchResource.with("Task does not exist.")
	}
	details := map[string]any{"moveTask": "cancelled", "messages": moved}
	c.change = &httpx.Change{Action: "dlq.replay", Queue: source.Name, Details: details}
	c.out.number(countPrefix+"Moved", moved)
	return err
}

// taskHandle returns a JSON object in base64, as SQS does.
func taskHandle(id, sourceARN string) string {
	text := httpx.AppendString([]byte(`{"taskId":"`+id+`","sourceArn":`), sourceARN)
	return base64.StdEncoding.EncodeToString(append(text, '}'))
}

func parseTaskHandle(handle []byte) (id, sourceARN string, err error) {
	var members struct{ TaskID, SourceARN string }
	text, err := base64.StdEncoding.AppendDecode(nil, handle)
	if err == nil {
		err = json.Unmarshal(text, &members)
	}
	return members.TaskID, members.SourceARN, err
}
