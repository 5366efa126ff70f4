package api

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/api/internal/httpx"
)

// These tests cover what the layers around the SQS API add to it. test/conformance covers its actions.

func withSQS(c *Config) { c.SQS.Enabled = true }

func both(a, b func(*Config)) func(*Config) {
	return func(c *Config) {
		a(c)
		b(c)
	}
}

// sqsJSON returns a request of the JSON protocol for the queue q. members follow its name in the body.
func sqsJSON(action, members string, headers ...string) string {
	return request11("POST", "/", `{"QueueName":"q","QueueUrl":"q"`+members+`}`, append(headers, "X-Amz-Target: AmazonSQS."+action)...)
}

func sqsForm(action, parameters string, headers ...string) string {
	return request11("POST", "/", "QueueName=q&QueueUrl=q&Action="+action+parameters, headers...)
}

// protocols make a request without further parameters.
var protocols = []func(action, rest string, headers ...string) string{sqsJSON, sqsForm}

func signedWith(keyID string) string {
	return "Authorization: AWS4-HMAC-SHA256 Credential=" + keyID + "/20260101/eu-north-1/sqs/aws4_request, SignedHeaders=host, Signature=00"
}

// fault checks that the response is an error of SQS, in either protocol.
func (c *rawConn) fault(status int, code string) {
	c.h.t.Helper()
	got := c.expect(status)
	inJSON := strings.HasPrefix(got.header.Get("X-Amzn-Query-Error"), code+";") && strings.HasPrefix(got.body, `{"__type":"com.amazonaws.sqs#`)
	assert.Assert(c.h.t, inJSON || strings.Contains(got.body, "<Code>"+code+"</Code>"), "%v %s", got.header, got.body)
	assert.Assert(c.h.t, got.header.Get("X-Amzn-Requestid") != "")
}

func TestWhileSQSIsOffItsRequestsHaveNoRoute(t *testing.T) {
	_, follower := pair(t, withSQS, unchanged)
	for _, h := range []*testServer{served(t), follower.testServer} {
		for _, request := range protocols {
			h.begin(request("CreateQueue", "", "X-Queen-Sqs: 000000000000 us-east-1 http://x")).expect(404, "no_such_route")
		}
		h.begin(request11("GET", "/?Action=ListQueues", "")).expect(200, "<html")
		assert.Assert(t, !strings.Contains(h.do("GET", "/metrics/prometheus", "").body, `"sqs`))
		for _, request := range protocols {
			signed := "Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-1/sqs/aws4_request"
			h.begin(request("CreateQueue", "", signed)).expect(404, "QUEEN_SQS_ENABLED=true")
		}
	}
}

func TestEverySQSActionAsksForItsRole(t *testing.T) {
	h := served(t, withSQS, withTokens(t, "/", "/000000000000/"))
	const arn = "arn:aws:sqs:r:0:q"
	handle := base64.StdEncoding.EncodeToString([]byte(`{"taskId":"1","sourceArn":"` + arn + `"}`))
	ofTask := []string{`,"SourceArn":"` + arn + `","TaskHandle":"` + handle + `"`, "&SourceArn=" + arn + "&TaskHandle=" + handle}
	for actions, roles := range map[string]string{
		"GetQueueUrl": "read-only write-only read-write admin",
		"GetQueueAttributes ListQueues ListQueueTags ListDeadLetterSourceQueues ListMessageMoveTasks": "read-only read-write admin",
		"SendMessage SendMessageBatch": "write-only read-write admin",
		"ReceiveMessage DeleteMessage DeleteMessageBatch ChangeMessageVisibility ChangeMessageVisibilityBatch":                         "read-write admin",
		"CreateQueue SetQueueAttributes TagQueue UntagQueue AddPermission RemovePermission StartMessageMoveTask CancelMessageMoveTask": "read-write admin",
		"PurgeQueue DeleteQueue": "admin",
	} {
		for action := range strings.FieldsSeq(actions) {
			for i, request := range protocols {
				h.begin(request(action, "")).fault(403, "InvalidClientTokenId")
				for role := range mayReach {
					c := h.begin(request(action, "", signedWith(signedToken(t, jwt.MapClaims{"role": role}))))
					got := readResponse(t, c.from)
					assert.Equal(t, strings.Contains(got.body, "AccessDenied"), !strings.Contains(roles, role), "%s as %s: %s", action, role, got.body)
				}
				if action != "ListQueues" {
					h.begin(request(action, ofTask[i], limitedTo(t, "mine.*"))).fault(403, "AccessDenied")
				}
			}
		}
	}
	h.begin(request11("POST", "/000000000000/q", "Action=CreateQueue&QueueName=q")).fault(403, "InvalidClientTokenId")
}

func TestAPageOfAnotherSiteCannotUseSQS(t *testing.T) {
	open, guarded := served(t, withSQS), served(t, withSQS, withTokens(t))
	const foreign = "Origin: https://other.test"
	for _, request := range protocols {
		for _, authorization := range []string{"Accept: */*", "Authorization: Basic dTpw", signedWith("any")} {
			open.begin(request("CreateQueue", "", foreign, authorization)).fault(403, "AccessDenied")
			guarded.begin(request("CreateQueue", "", foreign, authorization)).expect(403)
		}
		guarded.begin(request("CreateQueue", "", foreign, "X-Amz-Security-Token: "+signedToken(t, jwt.MapClaims{"role": "admin"}))).expect(200)
	}
	// Only the action tells that this request changes something.
	open.begin(strings.Replace(sqsForm("CreateQueue", "", "User-Agent: Mozilla/5.0", "Referer: https://other.test/"), "Host: x", "Host: localhost", 1)).
		fault(403, "AccessDenied")
	open.begin(request11("GET", "/?Action=CreateQueue&QueueName=q", "")).fault(400, "AWS.SimpleQueueService.UnsupportedOperation")
	const link = "/?Action=CreateQueue&QueueName=q&X-Amz-Signature=0"
	open.begin(request11("GET", link, "", "Sec-Fetch-Site: none", "Via: 1.1 proxy")).fault(400, "AWS.SimpleQueueService.UnsupportedOperation")
	open.begin(request11("GET", "/?Action=ListQueues", "")).expect(200, "<ListQueuesResult/>")
}

func TestRefusalsOfOtherLayersHaveTheShapeOfSQS(t *testing.T) {
	h := served(t, withSQS, func(c *Config) { c.MaxBodyBytes, c.Tenancy = 200, true })
	booting, leaderless := serveWithout(t, withSQS), newMember(t, withSQS, impatient)
	h.ask(200, "POST", "/api/v1/configure", `{"queue":"q","options":{"maxMessages":1}}`)
	h.push("q", "1")
	for i, request := range protocols {
		h.begin(request("ListQueues", strings.Repeat(" ", 200))).fault(400, "InvalidParameterValue")
		h.begin(request("ListQueues", "", "Content-Encoding: br")).fault(400, "InvalidParameterValue")
		h.begin(request("ListQueues", "", "X-Queen-Tenant: none")).fault(400, "InvalidParameterValue")
		h.begin(request("GetQueueUrl", "", "X-Queen-Tenant: 11111111-1111-1111-1111-111111111111")).fault(400, "AWS.SimpleQueueService.NonExistentQueue")
		h.begin(request("SendMessage", []string{`,"MessageBody":"a"`, "&MessageBody=a"}[i])).fault(400, "RequestThrottled")
		booting.begin(request("ListQueues", "")).fault(503, "ServiceUnavailable")
		leaderless.begin(request("ListQueues", "")).fault(503, "ServiceUnavailable")
	}
}

func TestTheSQSSettingsOfTheCalledMemberApply(t *testing.T) {
	leader, follower := pair(t, func(c *Config) { c.SQS.URL = "http://leader.test" }, func(c *Config) { c.SQS = SQS{Enabled: true, Account: "123456789012"} })
	for i, request := range protocols {
		follower.begin(request("CreateQueue", "", "X-Queen-Sqs: 1 2 http://forged.test")).expect(200, "http://x/123456789012/q")
		follower.begin(request("GetQueueAttributes", []string{`,"AttributeNames":["All"]`, "&AttributeName.1=All"}[i], signedWith("any"))).
			expect(200, "arn:aws:sqs:eu-north-1:123456789012:q")
	}
	follower.begin(request11("GET", "/123456789012/q?Action=ListQueueTags", "")).expect(200, "<ListQueueTagsResult/>")
	follower.begin(request11("GET", "/123456789012/r?Action=ListQueueTags", "")).fault(400, "AWS.SimpleQueueService.NonExistentQueue")
	asJSON, signed := "Accept: application/json", "Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-1/sqs/aws4_request"
	follower.begin(request11("GET", "/123456789012/q", "")).expect(404, "<UnknownOperationException/>")
	follower.begin(request11("GET", "/123456789012/q?Action=TagQueue&Tag.1.Key=k&Tag.1.Value=v", "", signed)).expect(200, "<TagQueueResult/>")
	follower.begin(request11("GET", "/123456789012/q?Action=ListQueueTags", "", asJSON)).
		expect(200, `{"ListQueueTagsResponse":{"ListQueueTagsResult":{"Tags":[{"Key":"k","Value":"v"}]},"ResponseMetadata":{"RequestId":"`)
	follower.begin(request11("GET", "/123456789012/r?Action=ListQueueTags", "", asJSON)).
		expect(400, `{"Error":{"Type":"Sender","Code":"AWS.SimpleQueueService.NonExistentQueue"`)
	leader.ask(200, "GET", "/api/v1/resources/queues/q", "")
}

func TestAMessageWithoutATraceGetsThatOfItsRequest(t *testing.T) {
	leader, follower := leaderAndFollower(t, withSQS)
	leader.begin(sqsJSON("CreateQueue", "")).expect(200)
	const own = `,"MessageSystemAttributes":{"AWSTraceHeader":{"DataType":"String","StringValue":"Root=own"}}`
	for _, m := range []*fakeMember{leader, follower} {
		f := func(header, members, want string) {
			t.Helper()
			sent := m.begin(sqsJSON("SendMessage", `,"MessageBody":"a"`+members, "X-Amzn-Trace-Id: "+header)).expect(200)
			assert.Equal(t, strings.Contains(sent.body, "MD5OfMessageSystemAttributes"), members == own)
			m.begin(sqsJSON("ReceiveMessage", `,"AttributeNames":["AWSTraceHeader"]`)).expect(200, `"Body":"a"`+want)
		}
		f("Root=1;Sampled=1", "", `,"Attributes":{"AWSTraceHeader":"Root=1;Sampled=1"}`)
		f("Root=1", own, `,"Attributes":{"AWSTraceHeader":"Root=own"}`)
		f("Root=\xff", "", "}")
		f(strings.Repeat("a", 1025), "", "}")
	}
}

func TestAnSQSQueueURLHasTheSchemeOfTheClient(t *testing.T) {
	leader, follower := newMember(t), newMemberOver(t, mutualTLS(), withSQS)
	leader.lead()
	follower.follow(leader)
	assert.Assert(t, cmp.Contains(follower.do("POST", "/", "Action=CreateQueue&QueueName=q").body, "https://"+follower.addr+"/000000000000/q"))
}

// unknownDialect recognizes no request, as a version without the SQS API.
type unknownDialect struct{ httpx.Dialect }

func (unknownDialect) Route(*httpx.Request) *httpx.Route { return nil }

func TestALeaderWithoutSQSIsNamedAsTheCause(t *testing.T) {
	leader, follower := pair(t, unchanged, withSQS)
	leader.server.core.Dialect = unknownDialect{}
	follower.begin(sqsJSON("ListQueues", "")).expect(503, "ServiceUnavailable", "a version without the SQS API")
}

func TestTheClaimOfAnSQSTokenHoldsIfEitherMemberChecksIt(t *testing.T) {
	tokens := withTokens(t)
	for name, settings := range map[string][2]func(*Config){"both": {tokens, tokens}, "leader": {tokens, unchanged}, "follower": {unchanged, tokens}} {
		t.Run(name, func(t *testing.T) {
			leader, follower := pair(t, settings[0], both(withSQS, settings[1]))
			claim := func(queue string) string {
				return signedToken(t, jwt.MapClaims{"role": "admin", "sub": "alice", "queues": []string{queue}})
			}
			for _, request := range protocols {
				follower.begin(request("CreateQueue", "", signedWith(claim("r")))).fault(403, "AccessDenied")
				follower.begin(request("CreateQueue", "", signedWith(claim("q")), "X-Amz-Security-Token: "+claim("r"))).fault(403, "AccessDenied")
				follower.begin(request("CreateQueue", "", signedWith("any"), "X-Amz-Security-Token: "+claim("q"))).expect(200)
			}
			admin := "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "admin"})
			leader.begin(request11("GET", "/api/v1/audit", "", admin)).expect(200, `"subject":"alice"`)
		})
	}
}

func TestAReceiveWhoseClientHangsUpClaimsNothing(t *testing.T) {
	leader, follower := leaderAndFollower(t, withSQS)
	leader.begin(sqsJSON("CreateQueue", `,"Attributes":{"ReceiveMessageWaitTimeSeconds":"20"}`)).expect(200)
	for _, m := range []*fakeMember{leader, follower} {
		gone := m.begin(sqsForm("ReceiveMessage", ""))
		leader.awaitParked(1)
		assert.NilError(t, gone.conn.Close())
		leader.awaitParked(0)
		waiting := m.begin(sqsJSON("ReceiveMessage", `,"AttributeNames":["All"]`))
		leader.awaitParked(1)
		m.begin(sqsForm("SendMessage", "&MessageBody=a")).expect(200)
		waiting.expect(200, `"Body":"a"`, `"ApproximateReceiveCount":"1"`)
	}
}

func TestAWaitingReceiveMovesToTheNextLeader(t *testing.T) {
	old, follower := leaderAndFollower(t, withSQS)
	next := newMember(t, withSQS)
	next.lead()
	for _, m := range []*fakeMember{old, next} {
		m.begin(sqsJSON("CreateQueue", "")).expect(200)
	}
	next.begin(sqsForm("SendMessage", "&MessageBody=a")).expect(200)
	waiting := follower.begin(sqsForm("ReceiveMessage", "&WaitTimeSeconds=20"))
	old.awaitParked(1)
	old.depose()
	follower.follow(next)
	waiting.expect(200, "<Body>a</Body>")
}

func TestSQSChangesOfAQueueAreAudited(t *testing.T) {
	h := served(t, withSQS)
	for _, call := range [][2]string{
		{"CreateQueue", `,"Attributes":{"DelaySeconds":"9"}`}, {"SetQueueAttributes", `,"Attributes":{"VisibilityTimeout":"5"}`},
		{"TagQueue", `,"Tags":{"a":"1"}`}, {"UntagQueue", `,"TagKeys":["a"]`},
		{"SendMessage", `,"MessageBody":"a"`}, {"SendMessage", `,"MessageBody":"a","DelaySeconds":0`}, {"PurgeQueue", ""},
	} {
		h.begin(sqsJSON(call[0], call[1])).expect(200)
		h.begin(sqsJSON(call[0], call[1])).expect(200) // which changes nothing, except for a send
	}
	h.begin(sqsJSON("SetQueueAttributes", `,"Attributes":{"DelaySeconds":"1","SqsManagedSseEnabled":"true"}`)).expect(400)
	h.begin(sqsForm("DeleteQueue", "")).expect(200)
	assert.DeepEqual(t, h.trail(""), []string{
		"queue.delete q - - {}",
		`queue.purge q - - {"messages":2,"partitions":1,"timersCancelled":2}`,
		`queue.configure q - - {"tagsRemoved":1}`,
		`queue.configure q - - {"tagsSet":1}`,
		`queue.configure q - - {"VisibilityTimeout":"5"}`,
		`queue.configure q - - {"DelaySeconds":"9","created":true}`,
	})
}

func TestMetricsAndTheLogNameTheSQSAction(t *testing.T) {
	h := served(t, withSQS, withTokens(t, "/metrics/prometheus"), func(c *Config) { c.SlowRequest = time.Microsecond })
	token := signedToken(t, jwt.MapClaims{"role": "admin"})
	h.begin(sqsForm("PurgeQueue", "", signedWith(token), "X-Amz-Security-Token: "+token)).expect(400)
	h.begin(sqsJSON("Unknown", "", signedWith(token))).fault(400, "InvalidAction")
	page := h.do(http.MethodGet, "/metrics/prometheus", "").body
	for _, series := range []string{`_count{operation="sqs.PurgeQueue"} 1`, `{operation="sqs.PurgeQueue",reason="not_found"} 1`, `{operation="sqs",reason="bad_request"} 1`} {
		assert.Assert(t, cmp.Contains(page, series))
	}
	log := fmt.Sprint(h.log)
	assert.Assert(t, strings.Contains(log, `msg="slow request" operation=sqs.PurgeQueue`) && !strings.Contains(log, token), log)
}

// A member forwards a GET of the Query protocol as a POST, which must not reach a route of the broker's own.
func TestAnSQSRequestCannotBecomeAnotherOnTheLeader(t *testing.T) {
	leader, follower := pair(t, unchanged, both(withSQS, withTokens(t)))
	leader.push("123456789012", "first")
	leader.pop("123456789012", "consumerGroup=g&subscriptionMode=all")
	reader := "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "read-only"})
	follower.begin(request11("GET", "/api/v1/consumer-groups/g/queues/123456789012/pause?Action=ListQueueTags", "", reader)).
		expect(403, "Insufficient permissions")
}

func importOf(annotations string, headers ...string) string {
	return request11("POST", "/internal/import", `{"queue":"q","annotations":{`+annotations+`}}`, headers...)
}

func TestTheClaimAppliesToTheDeadLetterQueueOfAnImport(t *testing.T) {
	h := served(t, withTokens(t))
	h.begin(request11("POST", "/api/v1/configure", `{"queue":"q"}`, limitedTo(t, "q"))).expect(200)
	const policy = `"sqs.deadLetterTargetArn":"arn:aws:sqs:r:0:other","sqs.maxReceiveCount":"1"`
	h.begin(importOf(policy, limitedTo(t, "q"))).expect(403, "forbidden_queue")
	h.begin(importOf(policy, limitedTo(t, "q", "other"))).expect(200)
	h.begin(importOf(`"sqs.tag.a":"b"`, limitedTo(t, "q"))).expect(200)
}

func TestImportedAttributesThatSQSWouldRefuseHaveNoEffect(t *testing.T) {
	h := served(t, withSQS)
	h.begin(sqsJSON("CreateQueue", `,"Attributes":{"VisibilityTimeout":"0"}`)).expect(200)
	show := func(annotations string) string {
		h.begin(importOf(annotations)).expect(200)
		return h.begin(sqsJSON("GetQueueAttributes", `,"AttributeNames":["All"]`)).expect(200).body
	}
	want := show("")
	for _, annotations := range []string{
		`"sqs.MaximumMessageSize":"x"`, `"sqs.ReceiveMessageWaitTimeSeconds":"999999"`, `"sqs.DelaySeconds":"901"`, `"sqs.VisibilityTimeout":"43201"`,
		`"sqs.Policy":"{}"`, `"sqs.LastModifiedTimestamp":"<"`, `"sqs.deadLetterTargetArn":"arn:aws:sqs:r:0:other","sqs.maxReceiveCount":"1001"`,
		`"sqs.deadLetterTargetArn":"arn:aws:sqs:r:0:other"`, `"sqs.deadLetterTargetArn":"other","sqs.maxReceiveCount":"1"`,
	} {
		assert.Check(t, cmp.Equal(show(annotations), want), annotations)
	}
}

func TestACompleteListOfQueuesIsReturnedAfterItsDeadline(t *testing.T) {
	served(t, withSQS, func(c *Config) { c.StatementTimeout = time.Nanosecond }).begin(sqsJSON("ListQueues", "")).expect(200)
}

func TestTheErrorForATooLargeDelayedMessageNamesTheDelay(t *testing.T) {
	h := served(t, withSQS)
	got := h.do(http.MethodPost, "/api/v1/push", `{"items":[{"queue":"q","delayMs":3,"payload":"`+strings.Repeat("x", 1<<20)+`"}]}`).body
	assert.Check(t, cmp.Contains(got, "a message with a delay may have at most 1048576 bytes"))
}
