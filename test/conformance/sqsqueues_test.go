package conformance

import (
	"encoding/xml"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"gotest.tools/v3/assert"
)

const sqsOn = "QUEEN_SQS_ENABLED=true"

func TestSQ1_TheSettingsTurnItOnAndNameTheEndpoint(t *testing.T) {
	b, e := own(t)
	e.with("X-Amz-Target", "AmazonSQS.ListQueues").sqsRaw("POST", "/", "{}", http.StatusNotFound, `"no_such_route"`)
	b.Stop()
	e = b.Restart(t, sqsOn, "QUEEN_SQS_URL=https://queue.test/", "QUEEN_SQS_ACCOUNT=123456789012")
	q := e.sqs().create("q")
	assert.Equal(t, *q.url, "https://queue.test/123456789012/q")
	q.shows("QueueArn", "arn:aws:sqs:eu-west-1:123456789012:q")
}

func TestSQ2_TheJSONProtocol(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard()
	assert.Equal(t, *q.url, e.base+"/000000000000/"+q.name)
	call := func(action, members string, status int, parts ...string) (string, http.Header) {
		return e.with("X-Amz-Target", "AmazonSQS."+action).sqsRaw("POST", "/", `{"QueueUrl":"http://elsewhere.test/1/`+q.name+`"`+members+`}`, status, parts...)
	}
	body, header := call("ReceiveMessage", "", http.StatusOK)
	assert.Equal(t, body, "{}")
	assert.Equal(t, header.Get("Content-Type"), "application/x-amz-json-1.0")
	assert.Assert(t, header.Get("x-amzn-RequestId") != "")
	call("ListDeadLetterSourceQueues", "", http.StatusOK, `{"queueUrls":[]}`)
	call("GetQueueAttributes", `,"AttributeNames":["QueueArn"]`, http.StatusOK, `{"Attributes":{"QueueArn":"arn:aws:sqs:us-east-1:000000000000:`+q.name+`"}}`)
	call("SendMessage", `,"MessageBody":[]`, http.StatusBadRequest, "MessageBody must be a string")
	_, header = call("Unknown", "", http.StatusBadRequest, `"__type":"com.amazonaws.sqs#InvalidAction"`)
	assert.Equal(t, header.Get("x-amzn-query-error"), "InvalidAction;Sender")
}

func TestSQ6_TheQueryProtocol(t *testing.T) {
	e := shared(t)
	name := e.queue()
	path := "/000000000000/" + name
	e.sqsRaw("POST", "/", "Action=CreateQueue&QueueName="+name+"&Attribute.1.Name=VisibilityTimeout&Attribute.1.Value=0&Tag.1.Key=k&Tag.1.Value=%3C",
		http.StatusOK, `<CreateQueueResponse xmlns="http://queue.amazonaws.com/doc/2012-11-05/"><CreateQueueResult><QueueUrl>`+e.base+path+"<")
	e.sqsRaw("GET", path+"?Action=ListQueueTags", "", http.StatusOK, "<Tag><Key>k</Key><Value>&lt;</Value></Tag>")
	e.sqsRaw("POST", path, "Action=ReceiveMessage", http.StatusOK, "<ReceiveMessageResult/><ResponseMetadata><RequestId>")

	const text, entry = " <a>&amp;]]>\r\n\té+ ", "&SendMessageBatchRequestEntry."
	e.sqsRaw("POST", path, "Action=SendMessageBatch"+entry+"2.Id=bad"+entry+"1.Id=good"+entry+"1.MessageBody="+arg(text)+
		entry+"1.MessageAttribute.1.Name=b"+entry+"1.MessageAttribute.1.Value.DataType=Binary"+entry+"1.MessageAttribute.1.Value.BinaryValue=AAE%3D",
		http.StatusOK, "<SendMessageBatchResultEntry><Id>good</Id>", "<BatchResultErrorEntry><Id>bad</Id><SenderFault>true</SenderFault><Code>MissingParameter<")
	body, _ := e.sqsRaw("POST", path, "Action=ReceiveMessage&AttributeName=All&MessageAttributeName.1=All", http.StatusOK,
		"<Attribute><Name>ApproximateReceiveCount</Name><Value>1</Value></Attribute>",
		"<MessageAttribute><Name>b</Name><Value><BinaryValue>AAE=</BinaryValue><DataType>Binary</DataType></Value></MessageAttribute>")
	var got struct {
		Message struct{ Body, ReceiptHandle string } `xml:"ReceiveMessageResult>Message"`
	}
	assert.NilError(t, xml.Unmarshal([]byte(body), &got))
	assert.Equal(t, got.Message.Body, text)

	remove := "Action=DeleteMessage&ReceiptHandle=" + got.Message.ReceiptHandle
	e.sqsRaw("GET", path+"?"+remove, "", http.StatusBadRequest, "UnsupportedOperation")
	e.sqs().at(name).counts("1", "0", "0")
	e.sqsRaw("POST", path, remove, http.StatusOK)
	e.sqs().at(name).counts("0", "0", "0")
	e.sqsRaw("POST", path+"x", remove, http.StatusBadRequest, "<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>")
}

func TestSQ8_TheTokenIsTheSessionTokenOrTheKeyID(t *testing.T) {
	b, e := own(t, sqsOn, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)
	alice, forged := token(`{"role":"admin","sub":"alice"}`), signed(`{"alg":"HS256"}`, `{"role":"admin"}`, "another secret")
	e.sqsAs(aws.Credentials{AccessKeyID: "any", SessionToken: alice}).create("q").send("", "a")
	m := e.sqsAs(aws.Credentials{AccessKeyID: alice}).at("q").receive("a")[0]
	assert.Equal(t, m.Attributes["SenderId"], "alice")
	for _, wrong := range []aws.Credentials{{AccessKeyID: "any"}, {AccessKeyID: forged}, {AccessKeyID: alice, SessionToken: forged}} {
		e.failsWith("InvalidClientTokenId", e.sqsAs(wrong).at("q").purge())
	}
	assert.Assert(t, !strings.Contains(b.Log(), alice) && !strings.Contains(b.Log(), forged))
}

func TestSQ11_RolesAndTheQueuesClaimApply(t *testing.T) {
	_, e := own(t, sqsOn, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)
	as := func(claims string) sqsClient {
		return e.sqsAs(aws.Credentials{AccessKeyID: "any", SessionToken: token(claims)})
	}
	other, limited := as(`{"role":"admin"}`).create("other"), as(`{"role":"admin","queues":["mine*"]}`)
	mine := limited.create("mine")
	e.failsWith("AccessDenied", errorOf(limited.tryCreate("another")))
	e.failsWith("AccessDenied", limited.at("other").purge())
	e.failsWith("AccessDenied", mine.set("RedrivePolicy", other.policy("1")))
	names, _ := limited.list(sqs.ListQueuesInput{})
	assert.DeepEqual(t, names, []string{"mine"})

	as(`{"role":"write-only"}`).at("mine").send("", "a")
	e.failsWith("AccessDenied", as(`{"role":"read-write"}`).at("mine").purge())
	mine.receive("a")
}

func TestSQ12_CreatingAQueue(t *testing.T) {
	c := shared(t).sqs()
	for _, name := range []string{"", "a.b", "a b", strings.Repeat("x", 81)} {
		c.failsWith("InvalidParameterValue", errorOf(c.tryCreate(name)))
	}
	name := c.queue()
	for _, attributes := range [][]string{nil, {"FifoQueue", "false"}} {
		_, err := c.tryCreate(name+".fifo", attributes...)
		c.failsWith("InvalidParameterValue", err)
		assert.ErrorContains(t, err, "needs the attribute FifoQueue")
	}
	c.failsWith("InvalidParameterValue", errorOf(c.tryCreate(name, "FifoQueue", "true")))
	c.failsWith("InvalidAttributeValue", errorOf(c.tryCreate(name, "VisibilityTimeout", "43201")))
	c.failsWith("InvalidAttributeName", errorOf(c.tryCreate(name, "ContentBasedDeduplication", "true")))
	_, err := c.at(name).trySend(sqs.SendMessageInput{})
	assert.Assert(t, errors.As(err, new(*types.QueueDoesNotExist)), err)
	c.failsWith("NonExistentQueue", c.at(name).set("DelaySeconds", "1"))

	q := c.create(name, "DelaySeconds", "5")
	assert.Equal(t, *c.create(name, "DelaySeconds", "5", "VisibilityTimeout", "30").url, *q.url)
	c.failsWith("QueueAlreadyExists", errorOf(c.tryCreate(name, "DelaySeconds", "6")))
	c.failsWith("InvalidAttributeValue", c.create(name+".fifo", "FifoQueue", "True").set("FifoQueue", "false"))
}

func TestSQ12_WhiteSpaceAroundTheNameOfAnAttributeIsIgnored(t *testing.T) {
	c := shared(t).sqs()
	q := c.standard(" DelaySeconds\t", "5")
	assert.NilError(t, q.set("\nVisibilityTimeout ", "7"))
	q.shows("DelaySeconds", "5", "VisibilityTimeout", "7")
	c.failsWith("InvalidAttributeName", q.set("Delay Seconds", "6"))

	ordered := c.create(c.queue()+".fifo", " FifoQueue ", "true")
	ordered.shows("FifoQueue", "true")
	c.failsWith("InvalidParameterValue", errorOf(c.tryCreate(c.queue(), " FifoQueue ", "true")))
	assert.ErrorContains(t, q.set(" DeduplicationScope ", "queue"), "only when FifoQueue is set")
}

func TestSQ14_AttributesAndTagsLastAsLongAsTheQueue(t *testing.T) {
	b, e := own(t, sqsOn)
	q := e.sqs().create("q", "VisibilityTimeout", "7", "MaximumMessageSize", "2048")
	e.post("/api/v1/configure", `{"queue":"q","mode":"merge"}`).obj(http.StatusOK).at("options").is("leaseTime", 7, "retentionEnabled", true, "retentionSeconds", 345600,
		"completedRetentionSeconds", 60, "delivery", "parallel", "dedupWindowSeconds", 0)
	assert.NilError(t, q.set("VisibilityTimeout", "0"))
	assert.NilError(t, errorOf(q.sdk.TagQueue(t.Context(), &sqs.TagQueueInput{QueueUrl: q.url, Tags: map[string]string{"a": "", "b": "2"}})))
	assert.NilError(t, errorOf(q.sdk.UntagQueue(t.Context(), &sqs.UntagQueueInput{QueueUrl: q.url, TagKeys: []string{"b", "c"}})))
	b.Kill()
	q = b.Restart(t).sqs().at("q")
	tags := func() map[string]string {
		out, err := q.sdk.ListQueueTags(t.Context(), &sqs.ListQueueTagsInput{QueueUrl: q.url})
		assert.NilError(t, err)
		return out.Tags
	}
	q.shows("VisibilityTimeout", "0", "MaximumMessageSize", "2048")
	assert.DeepEqual(t, tags(), map[string]string{"a": ""})
	assert.NilError(t, q.drop())
	q.create("q").shows("VisibilityTimeout", "30", "MaximumMessageSize", "1048576")
	assert.Equal(t, len(tags()), 0)
}

func TestSQ15_BothAPIsShowTheSameQueues(t *testing.T) {
	e := shared(t)
	name := e.queue() + " a/b"
	e.configure(name, `{"leaseTime":45}`)
	e.push(name, "p", "1")
	out, err := e.sqs().sdk.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &name})
	assert.NilError(t, err)
	theirs := sqsQueue{e.sqs(), name, out.QueueUrl}
	theirs.shows("VisibilityTimeout", "45", "MessageRetentionPeriod", "1209600", "FifoQueue", "", "ApproximateNumberOfMessages", "1")
	theirs.delete(theirs.receive(payloadOf("1"))...)
	assert.Equal(t, e.pending(name, "__QUEUE_MODE__"), int64(0))

	q := e.sqs().standard()
	q.send("", "a", "b")
	find(t, e.get("/api/v1/resources/queues").obj(http.StatusOK).list("queues"), "name", q.name)
	e.get(groupPath("__QUEUE_MODE__", q.name)+"/diagnosis").obj(http.StatusOK).is("lag", 2)
}

func TestSQ16_Counts(t *testing.T) {
	c := shared(t).sqs()
	q := c.standard("DelaySeconds", "900")
	q.send("", "delayed")
	assert.NilError(t, q.set("DelaySeconds", "0"))
	q.send("", "a", "b")
	q.receive("a", "b")
	q.send("", "c", "d", "e")
	q.counts("3", "2", "1")

	ordered := c.fifo("DelaySeconds", "900")
	ordered.send("g", "a")
	ordered.counts("0", "0", "1")
	ordered.receive()
}

func TestSQ17_Lists(t *testing.T) {
	c := shared(t).sqs()
	prefix := c.queue() + "_"
	target := c.create(prefix + "c")
	c.create(prefix + "b")
	source := c.create(prefix+"a", "RedrivePolicy", target.policy(`"3"`))
	in := sqs.ListQueuesInput{QueueNamePrefix: &prefix, MaxResults: new(int32(2))}
	var names []string
	names, in.NextToken = c.list(in)
	assert.DeepEqual(t, names, []string{prefix + "a", prefix + "b"})
	names, in.NextToken = c.list(in)
	assert.DeepEqual(t, names, []string{prefix + "c"})
	assert.Assert(t, in.NextToken == nil)

	source.shows("RedrivePolicy", target.policy("3"))
	out, err := c.sdk.ListDeadLetterSourceQueues(t.Context(), &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: target.url})
	assert.NilError(t, err)
	assert.DeepEqual(t, out.QueueUrls, []string{*source.url})
}

func TestSQ18_PurgingAndDeletingLeaveNothing(t *testing.T) {
	c := shared(t).sqs()
	ordered := c.fifo()
	ordered.send("g", "a")
	assert.NilError(t, errors.Join(ordered.purge(), ordered.purge()))
	ordered.receive()
	ordered.send("g", "a")
	ordered.receive("a")

	q := c.standard("DelaySeconds", "900")
	q.send("", "a")
	assert.NilError(t, q.purge())
	q.counts("0", "0", "0")
	q.send("", "a")
	assert.NilError(t, q.drop())
	c.failsWith("NonExistentQueue", q.drop())
	c.create(q.name).counts("0", "0", "0")
}

func TestSQ47_WhatIsRefused(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard("Policy", "", "SqsManagedSseEnabled", "false")
	e.sqsRaw("POST", "/", "Action=Publish&Version=2010-03-31", http.StatusBadRequest, "UnsupportedOperation")
	for _, name := range []string{"Policy", "RedriveAllowPolicy", "KmsMasterKeyId"} {
		e.failsWith("InvalidAttributeValue", q.set("DelaySeconds", "9", name, "{}"))
	}
	name := e.queue()
	for _, err := range []error{
		q.set("DelaySeconds", "9", "SqsManagedSseEnabled", "true"), errorOf(q.tryCreate(name, "SqsManagedSseEnabled", "True")),
	} {
		e.failsWith("InvalidAttributeValue", err)
		assert.ErrorContains(t, err, "QUEEN_ENCRYPTION_KEY")
	}
	q.shows("DelaySeconds", "0", "SqsManagedSseEnabled", "false")
	e.failsWith("NonExistentQueue", q.at(name).purge())
}

func TestSQ47_ABrokerWithAKeyEncryptsNewQueues(t *testing.T) {
	_, e := own(t, sqsOn, "QUEEN_ENCRYPTION_KEY="+testKey)
	e.sqs().standard("SqsManagedSseEnabled", "false").shows("SqsManagedSseEnabled", "false")
	q := e.sqs().standard()
	q.shows("SqsManagedSseEnabled", "true")
	q.send("", "a")
	q.receive("a")
}

func TestSQ47_AKMSKeyStandsForTheKeyOfTheBroker(t *testing.T) {
	const kms, managed = "KmsMasterKeyId", "SqsManagedSseEnabled"
	_, e := own(t, sqsOn, "QUEEN_ENCRYPTION_KEY="+testKey)
	q := e.sqs().create("q", kms, "alias/aws/sqs", managed, "false")
	q.shows(kms, "alias/aws/sqs", managed, "false")
	e.post("/api/v1/configure", `{"queue":"q","mode":"merge"}`).obj(http.StatusOK).at("options").is("encryptionEnabled", true)
	e.failsWith("InvalidAttributeName", q.set(kms, "other", managed, "true"))
	assert.NilError(t, q.set(kms, "", managed, "true"))
	q.shows(kms, "", managed, "true")
	assert.NilError(t, errors.Join(q.set(kms, "other"), q.set(kms, "")))
	q.shows(kms, "", managed, "false")
}

func TestSQ47_APolicyMayRequireTLSIfTheEndpointHasIt(t *testing.T) {
	denyIfSecureIs := func(value string) string {
		return `{"Statement":[{"Effect":"Deny","Condition":{"Bool":{"aws:SecureTransport":` + value + `}}}]}`
	}
	b, e := own(t, sqsOn)
	assert.ErrorContains(t, e.sqs().create("q").set("Policy", denyIfSecureIs("false")), "use http")
	b.Stop()
	q := b.Restart(t, sqsOn, "QUEEN_SQS_URL=https://queue.test/").sqs().create("q")
	for _, value := range []string{`false`, `"false"`, `["false"]`} {
		assert.NilError(t, q.set("Policy", denyIfSecureIs(value)))
		q.shows("Policy", denyIfSecureIs(value))
	}
	assert.ErrorContains(t, q.set("Policy", denyIfSecureIs("true")), "would not enforce")
}

func TestSQ47_APolicyIsStoredUnlessItDenies(t *testing.T) {
	e := shared(t)
	q := e.sqs().standard("Policy", `{"Statement": {"Sid": "first", "Effect": "Allow"}}`)
	assert.ErrorContains(t, q.set("Policy", `{"Statement":[{"Effect":"Allow"},{"Effect":"Deny"}]}`), "would not enforce")
	q.shows("Policy", `{"Statement":{"Sid":"first","Effect":"Allow"}}`)
	remove := func(label string) error {
		return errorOf(q.sdk.RemovePermission(t.Context(), &sqs.RemovePermissionInput{QueueUrl: q.url, Label: &label}))
	}
	e.sqsRaw("POST", "/", "Action=AddPermission&Label=l&AWSAccountId.1=1&ActionName.1=A&ActionName.2=B&QueueUrl="+q.name, 200)
	again := sqs.AddPermissionInput{QueueUrl: q.url, Label: new("l"), AWSAccountIds: []string{"2"}, Actions: []string{"*"}}
	assert.ErrorContains(t, errorOf(q.sdk.AddPermission(t.Context(), &again)), "Already exists")
	assert.NilError(t, remove("first"))
	q.shows("Policy", `{"Statement":[{"Action":["SQS:A","SQS:B"],"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::1:root"},`+
		`"Resource":"arn:aws:sqs:us-east-1:000000000000:`+q.name+`","Sid":"l"}]}`)
	assert.NilError(t, remove("l"))
	q.shows("Policy", "")
	e.failsWith("InvalidParameterValue", remove("l"))
}

func TestSQ43_ATargetChoosesItsSources(t *testing.T) {
	const allow = "RedriveAllowPolicy"
	c := shared(t).sqs()
	listed, other := c.at(c.queue()), c.standard()
	byQueue := `{"redrivePermission":"byQueue","sourceQueueArns":["` + listed.arn() + `"]}`
	target := c.standard(allow, " "+byQueue)
	for _, bad := range []string{
		"[", `{"redrivePermission":"byQueue"}`, `{"redrivePermission":"byQueue","sourceQueueArns":["q"]}`,
		strings.Replace(byQueue, "byQueue", "allowAll", 1),
	} {
		c.failsWith("InvalidAttributeValue", target.set(allow, bad))
	}
	target.shows(allow, byQueue)
	for _, next := range []string{"denyAll", "allowAll"} {
		c.create(listed.name, "RedrivePolicy", target.policy("1"))
		assert.ErrorContains(t, other.set("RedrivePolicy", target.policy("1")), allow)
		assert.NilError(t, target.set(allow, `{"redrivePermission":"`+next+`"}`))
	}
	assert.NilError(t, other.set("RedrivePolicy", target.policy("1")))
}
