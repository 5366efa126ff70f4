package conformance

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"
)

// fail sends messages to a queue that allows one receive, and lets them move to its dead-letter queue.
func (q sqsQueue) fail(bodies ...string) []types.Message {
	q.Helper()
	q.send("g", bodies...)
	received := q.receive(bodies...)
	q.expire(received...)
	q.receive()
	return received
}

// tryMove starts a task. destination may be "".
func (q sqsQueue) tryMove(destination string) error {
	in := sqs.StartMessageMoveTaskInput{SourceArn: new(q.arn()), DestinationArn: &destination}
	return errorOf(q.sdk.StartMessageMoveTask(q.Context(), &in))
}

// awaitTask returns the last task once it has a status and a count.
func (q sqsQueue) awaitTask(status string, moved int64) (task types.ListMessageMoveTasksResultEntry) {
	q.Helper()
	poll.WaitOn(q.T, func(poll.LogT) poll.Result {
		out, err := q.sdk.ListMessageMoveTasks(q.Context(), &sqs.ListMessageMoveTasksInput{SourceArn: new(q.arn())})
		if err != nil {
			return poll.Error(err)
		}
		task = out.Results[0]
		if *task.Status != status || task.ApproximateNumberOfMessagesMoved != moved {
			return poll.Continue("the task is %s after %d messages", *task.Status, task.ApproximateNumberOfMessagesMoved)
		}
		return poll.Success()
	})
	return task
}

func TestSQ49_DeadLettersReturnToTheirQueues(t *testing.T) {
	c := shared(t).sqs()
	dead := c.fifo()
	assert.ErrorContains(t, dead.tryMove(""), "must be configured as a Dead Letter Queue")
	one, other := c.fifo("RedrivePolicy", dead.policy("1")), c.fifo("RedrivePolicy", dead.policy("1"))
	before := one.fail("a", "b")[0]
	other.fail("a")
	c.failsWith("ResourceNotFoundException", c.at(c.queue()).tryMove(""))
	c.failsWith("ResourceNotFoundException", dead.tryMove(c.at(c.queue()).arn()))
	for _, bad := range []string{dead.arn(), c.standard().arn(), one.name} {
		c.failsWith("InvalidParameterValue", dead.tryMove(bad))
	}
	assert.NilError(t, dead.tryMove(""))
	task := dead.awaitTask("COMPLETED", 3)
	assert.Assert(t, *task.ApproximateNumberOfMessagesToMove == 3 && task.TaskHandle == nil && task.DestinationArn == nil)
	dead.counts("0", "0", "0")
	other.receive("a")
	m := one.receive("a", "b")[0]
	assert.Assert(t, *m.MessageId != *before.MessageId)
	assert.Equal(t, attributeNames(m), "")
	c.pop(one.name, all("queen")).msgs[2].is("originalId", *before.MessageId)
	assert.Equal(t, m.Attributes["ApproximateReceiveCount"]+m.Attributes["DeadLetterQueueSourceArn"], "1")
}

func TestSQ49_ATaskKeepsToTheClaimOfItsToken(t *testing.T) {
	_, e := own(t, sqsOn, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)
	as := func(queues string) sqsClient {
		return e.sqsAs(aws.Credentials{AccessKeyID: token(`{"role":"read-write","queues":[` + queues + `]}`)})
	}
	all, dead := as(`"*"`), as(`"dead","mine"`).create("dead")
	other := all.create("other", "RedrivePolicy", dead.policy("1"))
	other.fail("theirs")
	e.failsWith("AccessDenied", dead.tryMove(""))
	e.failsWith("AccessDenied", dead.tryMove(other.arn()))
	all.create("mine", "RedrivePolicy", dead.policy("1")).fail("a")
	assert.NilError(t, dead.tryMove(""))
	dead.awaitTask("FAILED", 1)
	dead.receive("theirs")
}

func TestSQ50_ATaskWaitsForAMessageInFlightThroughAKill(t *testing.T) {
	b, e := own(t, sqsOn)
	dead := e.sqs().create("dead", "VisibilityTimeout", "600")
	q := e.sqs().create("q", "RedrivePolicy", dead.policy("1"))
	q.fail("held")
	held := dead.receive("held")
	q.fail("a")
	assert.NilError(t, dead.tryMove(""))
	dead.awaitTask("RUNNING", 1)
	q.expire(q.receive("a")...)
	q.receive()
	b.Kill()
	dead = b.Restart(t).sqs().at("dead")
	dead.expire(held...)
	dead.awaitTask("COMPLETED", 2)
	dead.at("q").receive("held")
	dead.receive("a")
}

func TestSQ52_ListingAndCancellingInTheQueryProtocol(t *testing.T) {
	e := shared(t)
	dead := e.sqs().standard()
	q := e.sqs().standard("RedrivePolicy", dead.policy("1"))
	dead.send("", "sent directly")
	assert.NilError(t, dead.tryMove(""))
	assert.Equal(t, *dead.awaitTask("FAILED", 0).FailureReason, "CouldNotDetermineMessageSource")
	dead.receive("sent directly")

	call := func(action string, status int, parts ...string) {
		e.sqsRaw("POST", "/", "SourceArn="+dead.arn()+"&Action="+action, status, parts...)
	}
	start := "StartMessageMoveTask&DestinationArn=" + q.arn() + "&MaxNumberOfMessagesPerSecond="
	call(start+"501", http.StatusBadRequest, "between 1 and 500")
	call(start+"7", http.StatusOK, "<TaskHandle>")
	call(start+"7", http.StatusBadRequest, "already a task running")
	cancel := "CancelMessageMoveTask&TaskHandle=" + arg(*dead.awaitTask("RUNNING", 0).TaskHandle)
	call(cancel+"x", http.StatusBadRequest, "TaskHandle is invalid")
	call(cancel, http.StatusOK, "<ApproximateNumberOfMessagesMoved>0<")
	call(cancel, http.StatusBadRequest, "Only active tasks")
	call("ListMessageMoveTasks&MaxResults=2", http.StatusOK, "Result><ListMessageMoveTasksResultEntry><Status>CANCELLED<",
		q.name+"</DestinationArn><MaxNumberOfMessagesPerSecond>7<", "<Status>FAILED<")
	assert.NilError(t, dead.drop())
	dead.create(dead.name)
	call(cancel, http.StatusNotFound, "Task does not exist")
}
