package hostile

import (
	"fmt"
	"strings"
)

// sqsRoute takes the requests of the SQS API, which is not in the OpenAPI document.
const sqsRoute = "POST /"

func (s *loadedBroker) sqsCases() []boundsCase {
	const mostBytes = 8 * mebi // of a request
	size := min(s.bytes, mebi) // of a message, and of a batch
	inJSON := func(action, form, body, want string, count int) boundsCase {
		c := fixed(sqsRoute, action+", "+form, "", body, want, count)
		c.action = action
		return c
	}
	// onScratch runs a case on a new queue with n messages of the character that is longest in XML.
	onScratch := func(n int, c boundsCase) boundsCase {
		request := c.prepare
		c.after, c.prepare = s.dropScratch, func() boundsRequest {
			s.must(200, "POST", "/", "Action=CreateQueue&QueueName=scratch")
			for range n {
				s.must(200, "POST", "/", "Action=SendMessage&QueueUrl=scratch&MessageBody="+strings.Repeat("%22", size))
			}
			return request()
		}
		return c
	}
	batch := listOf(`{"QueueUrl":"scratch","Entries":`, 10, func(i int) string {
		return fmt.Sprintf(`{"Id":"%d","MessageBody":"%s"}`, i, strings.Repeat(`\u0022`, size/10))
	}, "}")
	var sparse strings.Builder
	for i := range 100 {
		fmt.Fprintf(&sparse, "&SendMessageBatchRequestEntry.%d.MessageAttribute.100.Name=a", i+1)
	}
	members := func(n int) string {
		var all strings.Builder
		for i := range n {
			fmt.Fprintf(&all, `"%x":0,`, i)
		}
		return all.String()
	}
	return []boundsCase{
		inJSON("ListQueues", "largest page", `{"QueueNamePrefix":"many."}`, "/many.", min(s.queues, 1000)),
		inJSON("GetQueueAttributes", "all partitions", `{"QueueUrl":"wide","AttributeNames":["All"]}`, "QueueArn", 1),
		inJSON("GetQueueUrl", "most members", "{"+members(min(s.bytes/10, 65535))+`"QueueName":"wide"}`, "QueueUrl", 1),
		fixed(sqsRoute, "GetQueueUrl, most parameters", "", strings.Repeat("%41=1&", min(s.bytes, mostBytes)/7)+"Action=GetQueueUrl&QueueName=wide", "<QueueUrl>", 1),
		refused(fixed(sqsRoute, "SendMessageBatch, longest lists", "", "Action=SendMessageBatch&QueueUrl=wide"+sparse.String(), "TooManyEntries", 1)),
		onScratch(0, inJSON("SendMessageBatch", "longest escapes", string(batch), "MessageId", 10)),
		onScratch(10, inJSON("ReceiveMessage", "largest in JSON", `{"QueueUrl":"scratch","MaxNumberOfMessages":10}`, `"Body"`, 10)),
		onScratch(10, fixed(sqsRoute, "ReceiveMessage, largest in XML", "", "Action=ReceiveMessage&QueueUrl=scratch&MaxNumberOfMessages=10", "<Body>", 10)),
	}
}
