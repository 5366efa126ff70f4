package httpx

import "strings"

// Groups of names that several entries of synonyms share.
const (
	groupNames   = "group consumerGroup groupId groupName consumerGroupId consumerGroupName consumer subscription"
	idNames      = "transactionId txn txnId txId id messageId jobId idempotencyKey dedupId dedupKey deduplicationId messageDeduplicationId"
	leaseNames   = "lease leaseTime leaseDuration leaseTimeout visibilityTimeout"
	countNames   = "limit count max size maxMessages maxResults"
	payloadNames = "payload data body message value content"

	// Flags by which other brokers report a failure. Ignored, they would complete the message.
	verdictNames = "success successful succeeded ok completed done failed fail failure retry requeue redeliver " +
		"ack acked nack reject rejected dlq deadLetter"
	conditionNames = "ifNotExists ifAbsent putIfAbsent onlyIfAbsent setIfAbsent ifMissing ifNoneMatch createOnly nx " +
		"ifExists ifPresent xx overwrite"
	startNames = "start startAt startPosition position fromBeginning fromStart offsetReset deliverPolicy"
)

// synonyms has, by the stem of a known name, the stems of what other brokers and other routes call
// the same thing. An entry applies wherever a route has that name. Case, separators and units need
// no entry.
var synonyms = byStem(map[string]string{
	"queue":           "queueName topic",
	"partition":       "partitionName partitionKey partitionId key orderingKey messageGroupId",
	"partitions":      "maxPartitions",
	"consumerGroup":   groupNames,
	"group":           groupNames,
	"transactionId":   idNames,
	"txn":             idNames,
	"leaseId":         "receiptHandle",
	"payload":         payloadNames,
	"data":            payloadNames,
	"value":           payloadNames,
	"headers":         "attributes messageAttributes properties metadata",
	"items":           "messages",
	"messages":        "items",
	"operations":      "ops",
	"acknowledgments": "acks items",
	"kv":              "guard guards",
	"requiredLeases":  "leases leaseIds",
	"previousTs":      "prevTs lastTs previous previousTime",
	"delayMs": "deliverAfter deliverIn deliveryDelay delayTime delayBy delayed defer countdown backoff " +
		"retryAfter retryDelay deliverAt",
	"deliverAt": "at runAt sendAt fireAt dueAt executeAt processAt scheduleAt scheduledAt scheduledFor scheduleTime " +
		"availableAt visibleAt deliveryTime notBefore delayUntil eta dueInstant",
	"cron":              "schedule cronExpression crontab repeat every interval recurrence",
	"timeZone":          "zone tz utcOffset scheduleExpressionTimezone",
	"timerKey":          "key name",
	"status":            "state result outcome " + verdictNames,
	"error":             "errorMessage reason err exception",
	"batch":             "batchSize maxNumberOfMessages prefetch " + countNames,
	"limit":             "pageSize perPage permits " + countNames,
	"offset":            "skip",
	"after":             "cursor nextAfter startAfter",
	"from":              "since start",
	"to":                "until end",
	"wait":              "longPoll block",
	"timeout":           "wait waitTime waitTimeout maxWait pollTimeout",
	"maxWaitMs":         "wait waitTime timeout",
	"autoAck":           "ack noAck autoCommit autoAcknowledge",
	"leaseSeconds":      leaseNames,
	"leaseTime":         leaseNames,
	"seconds":           "ms milliseconds minutes secs duration extend extendBy ttl timeout " + leaseNames,
	"subscriptionMode":  "mode subscription autoOffsetReset " + startNames,
	"subscriptionFrom":  "from since startFrom",
	"conflation":        "conflate",
	"where":             "filter filters filterPolicy selector condition conditions",
	"worker":            "workerId workerName",
	"retryLimit":        "retries maxRetries attempts maxAttempts",
	"deadLetterQueue":   "dlq",
	"encryptionEnabled": "encryption encrypted encrypt",
	"options":           "opts",
	"namespace":         "ns",
	"ns":                "namespace",
	"ttlSeconds":        "expire expires expiry expiresIn expiresAt expiration lifetime timeToLive",
	"expect":            "version expected expectVersion expectedVersion ifVersion ifMatch etag cas " + conditionNames,
	"delta":             "by amount increment",
	"owner":             "ownerId holder",
	"traceNames":        "name names",
	"eventType":         "event type",
	"prefix":            "keyPrefix",
	"key_prefix":        "prefix",
})

func byStem(table map[string]string) map[string][]string {
	stems := map[string][]string{}
	for known, others := range table {
		stem := newWord(known).stem
		for other := range strings.FieldsSeq(others) {
			stems[stem] = append(stems[stem], newWord(other).stem)
		}
	}
	return stems
}
