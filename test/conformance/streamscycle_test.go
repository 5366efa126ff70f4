package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestST22_DefaultsOfACycle(t *testing.T) {
	r := newRunner(shared(t), "a", "b", "c")
	noEffect(r.commit())
	noEffect(r.postAnything(cyclePath, r.body(`"state_ops":null,"push_items":null,"ack":null`)).is("success", true, "ack_result", nil))
	for _, members := range []string{``, `,"consumer_group":null,"release_lease":null`, `,"consumer_group":""`} {
		b := r.pop(r.source)
		r.post(cyclePath, fmt.Sprintf(`{"query_id":%q,"partition_id":%q,%s%s}`, r.queryID, r.partitionID, cycleAck(b.ids()[0], b.lease), members)).
			obj(http.StatusOK).at("ack_result").is("lease_released", true)
	}
	r.popNone(r.source)
}

func TestST23_ARefusedCycleLeavesNothing(t *testing.T) {
	r := newRunner(shared(t), "a")
	b, good := r.take(), upsertOp("k", "1")
	r.refuse(lostLease, stateOps(good), r.emit("out"), cycleAck("a", absentID))
	r.refuse("Unknown state_op type: x", stateOps(good, `{"type":"x"}`), r.emit("out"), cycleAck("a", b.lease))
	r.refuse("push_items[1]: queue is required", stateOps(good), cyclePushes(item(r.sink, "", "", "1"), `{}`), cycleAck("a", b.lease))
	r.holdsRows("")
	r.notThere(r.sink)

	r.configure(r.sink, `{"maxMessages":1}`)
	r.post(cyclePath, r.body(stateOps(good), r.emit("1", "2"), cycleAck("a", b.lease))).obj(http.StatusTooManyRequests).is("code", "queue_full")
	r.holdsRows("")
	r.commit(r.emit("out"), cycleAck("a", b.lease, `"count":1`))
	r.output().want("out")
}

func TestST24_CyclesAreAppliedOneAfterAnother(t *testing.T) {
	r := newRunner(shared(t))
	var racing []*pending
	for _, id := range series(1, 8) {
		racing = append(racing, r.start("POST", cyclePath, r.body(stateOps(upsertOp("k", quote(id))), r.emit(id))))
	}
	for _, p := range racing {
		p.wait(time.Minute).obj(http.StatusOK).is("success", true)
	}
	r.holdsRows("k=" + quote(r.output().ids()[7]))
}

func TestST25_TheFirstFaultIsReported(t *testing.T) {
	r := newRunner(shared(t), "a")
	long := cyclePushes(item(strings.Repeat("q", 500), "", "", "1"))
	r.refuse("Unknown state_op type: x", `"ack":{}`, cyclePushes(`{}`), stateOps(`{"type":"x"}`))
	r.refuse("push_items[0]: queue is required", `"ack":{}`, cyclePushes(`{}`))
	r.refuse("push_items[0]: name too long: queue plus the longer of partition and consumerGroup may have 411 bytes", `"ack":{}`, long)
}

func TestST26_StateOperationsApplyInOrder(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("a", `{"x":1}`), upsertOp("b", "1"), upsertOp("c", "1")))
	r.commit(stateOps(upsertOp("a", `{"y":2}`), upsertOp("b", "2"), deleteOp("b"), deleteOp("c"), upsertOp("c", "null"),
		`{"type":"upsert","key":"d"}`, upsertOp("e", "1"), deleteOp("e"), deleteOp("missing")))
	r.holdsRows(`a={"y":2} c=null d={}`)
}

func TestST27_FaultsOfStateOperations(t *testing.T) {
	r := newRunner(shared(t))
	r.refuse("Unknown state_op type: merge", stateOps(`{"type":"merge","key":"k"}`))
	r.refuse("Unknown state_op type: null", stateOps(`{"key":"k"}`))
	r.refuse("state_ops[0]: an upsert needs a key", stateOps(`{"type":"upsert"}`))
	r.refuse("state_ops must be an array", `"state_ops":{}`)
	r.refuse("state_ops may have at most 100000 elements", stateOps(slices.Repeat([]string{`{"type":"delete"}`}, 100001)...))
	r.partitionID = "p"
	r.refuse("partition_id is not a UUID")
	r.queryID, r.partitionID = absentID, absentID
	r.refuse("query_id names no registered query")
}

func TestST28_EveryOperationIsCounted(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("k", "1"), upsertOp("k", "2"), deleteOp("missing"))).is("state_ops_applied", 3)
}

func TestST29_FieldsOfAPushedItem(t *testing.T) {
	r := newRunner(shared(t))
	const messageID, traceID = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b"
	other := r.queue()
	r.commit(cyclePushes(`{"queue":`+quote(r.sink)+`}`,
		fmt.Sprintf(`{"queue":%q,"partition":"p","payload":"x","transactionId":"t","messageId":%q,"traceId":%q}`, other, messageID, traceID)))
	if m := r.output().msgs[0].is("partition", "Default"); m.at("data").text() != "{}" || m.matches(uuid7, "id") != m.str("transactionId") {
		t.Errorf("defaults: %s", m.text())
	}
	r.pop(other).want("t").msgs[0].is("partition", "p", "data", "x", "id", messageID, "traceId", traceID)
	r.refuse("push_items[0]: messageId must be a UUID", cyclePushes(`{"queue":"q","messageId":"m"}`))
}

func TestST30_PushesKeepTheirOrder(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(r.emit("z", "y", "x"))
	r.commit(r.emit("b", "a"))
	inRunnerOrder(t, r.output().want("z", "y", "x", "b", "a"))
}

func TestST31_ADuplicateIsSkipped(t *testing.T) {
	r := newRunner(shared(t))
	first := r.push(r.sink, "p", "old")[0]
	results := r.commit(stateOps(upsertOp("k", "1")), r.emit("old", "new", "new")).list("push_results")
	results[0].is("status", "duplicate", "message_id", first.str("message_id"))
	results[2].is("status", "duplicate", "message_id", results[1].str("message_id"))
	r.holdsRows("k=1")
	r.output().want("old", "new")
	byMessageID := cyclePushes(`{"queue":` + quote(r.sink) + `,"messageId":"00000000-0000-4000-8000-00000000000a"}`)
	r.commit(byMessageID).at("push_results", 0).is("status", "queued")
	r.commit(byMessageID).at("push_results", 0).is("status", "duplicate")
}

func TestST32_ShapeOfPushResults(t *testing.T) {
	r := newRunner(shared(t))
	results := r.commit(r.emit("a", "a")).list("push_results")
	m := r.output().msgs[0]
	results[0].onlyKeys("index transaction_id status message_id queueName partition_id trace_id").is("index", 0, "transaction_id", "a",
		"status", "queued", "message_id", m.str("id"), "queueName", r.sink, "partition_id", m.str("partitionId"), "trace_id", nil)
	results[1].onlyKeys("index transaction_id status message_id queueName").is("index", 1, "transaction_id", "a", "queueName", r.sink)
}

func TestST33_ACycleWakesPopsOnTheSink(t *testing.T) {
	r := newRunner(shared(t))
	parked := r.park(r.sink)
	r.commit(r.emit("a"))
	parked.wakes().want("a")
}

func TestST34_PushesAreThoseOfATransaction(t *testing.T) {
	b, e := own(t, "QUEEN_ENCRYPTION_KEY="+testKey)
	r := newRunner(e)
	r.configure(r.sink, `{"encryptionEnabled":true}`)
	r.commit(cyclePushes(item(r.sink, "p", "a", `"tomato"`)))
	r.output().msgs[0].is("data", "tomato")
	r.maintenance("maintenance", true)
	r.post(cyclePath, r.body(stateOps(upsertOp("k", "1")), r.emit("b"))).obj(http.StatusServiceUnavailable).is("code", "maintenance")
	r.commit(stateOps(upsertOp("other", "2")))
	r.holdsRows("other=2")
	if b.Kill(); holds(t, b.Dir, "tomato") {
		t.Error("a payload is stored in plain text")
	}
}

func TestST35_TheAckNamesAMessageOfThePartition(t *testing.T) {
	r := newRunner(shared(t), "a")
	b := r.take()
	r.push(r.source, "elsewhere", "b")
	r.refuse("ack.transactionId is required", `"ack":{}`)
	r.refuse("Message not found", cycleAck("b", b.lease))
	r.commit(`"ack":{"transactionId":"a"}`).at("ack_result").is("count", 1, "dlq", false)
	r.partitionID = absentID
	r.refuse("Message not found", cycleAck("a", ""))
}

func TestST36_TheLeaseFencesACycle(t *testing.T) {
	r := newRunner(shared(t), "a", "b")
	lost := r.take("leaseSeconds=1")
	live := r.take().want("a", "b")
	for _, lease := range []string{lost.lease, "no uuid", zeroID} {
		r.refuse(lostLease, cycleAck("a", lease))
	}
	r.commit(cycleAck("a", ""))
	r.leased(live.lease, false)
	r.configure(r.source, `{"requireLease":true}`)
	r.refuse("lease required", cycleAck("b", ""))
}

func TestST37_TheCursorMovesToTheNamedMessage(t *testing.T) {
	r := newRunner(shared(t), series(1, 5)...)
	r.commit(cycleAck("m1", "")) // the group has never popped
	b := r.take("batch=1").want("m2")
	r.commit(cycleAck("m3", b.lease, `"status":"success"`, `"count":77`)).at("ack_result").is("count", 77)
	r.commit(stateOps(upsertOp("k", "1")), cycleAck("m1", r.take().want("m4", "m5").lease))
	r.holdsRows("k=1")
	r.take().want("m4", "m5")
}

func TestST38_ReleaseEndsTheLeaseOfOnePartition(t *testing.T) {
	r := newRunner(shared(t), "a", "b", "c")
	r.configure(r.source, `{"retryLimit":0,"maxDeliveries":1}`)
	r.push(r.source, "other", "x")
	b := r.take("partitions=2")
	r.commit(cycleAck("a", b.lease)).at("ack_result").is("lease_released", true)
	r.take("partitions=2").want("b", "c").attempt(1)
	r.partitionID = b.pidOf("x")
	r.commit(cycleAck("x", b.lease))
}

func TestST39_AKeptLeasePausesThePartition(t *testing.T) {
	r := newRunner(shared(t), "a", "b", "c")
	r.configure(r.source, `{"retryLimit":0,"maxDeliveries":1}`)
	r.commit(cycleAck("a", r.take("leaseSeconds=2").lease), keepLease).at("ack_result").is("lease_released", false)
	b := r.take().want("b", "c").attempt(1)
	r.commit(cycleAck("c", b.lease), keepLease)
	r.push(r.source, "p", "d")
	r.takeNone()
	r.del("/api/v1/lease/" + b.lease).want(http.StatusOK)
	r.take().want("d")
	if letters := r.dlq(r.source); len(letters) != 0 {
		t.Errorf("dead letter %s", letters[0].text())
	}
}

func TestST40_AFailedAckFilesADeadLetter(t *testing.T) {
	r := newRunner(shared(t), "a", "b", "c", "d")
	r.configure(r.source, `{"retryLimit":5,"deadLetterQueue":false,"dlqAfterMaxRetries":false}`)
	r.commit(stateOps(upsertOp("k", "1")), r.emit("out"), cycleAck("b", r.take().lease, `"status":"failed"`, `"count":2`), keepLease).
		at("ack_result").is("success", true, "count", 0, "dlq", true, "lease_released", false)
	r.commit(cycleAck("c", r.take().want("c", "d").lease, `"status":"dlq"`, `"error":"boom"`))
	r.refuse(committed, cycleAck("c", "", `"status":"dlq"`))
	find(t, r.dlq(r.source), "transactionId", "b").is("errorMessage", "Streaming cycle reported failure", "retryCount", 0, "consumerGroup", runnerGroup)
	find(t, r.dlq(r.source), "transactionId", "c").is("errorMessage", "boom")
	r.holdsRows("k=1")
	r.output().want("out")
	r.take().want("d")
}

func TestST41_OtherStatusesAreRefused(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.refuse("Unknown ack.status: retry", cycleAck("a", r.take().lease, `"status":"retry"`))
}

func TestST41_AnErrorNeedsAStatus(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.refuse(`an ack with an error needs a status, such as "failed"`, cycleAck("a", r.take().lease, `"error":"boom"`))
}

func TestST42_ACycleWithoutAnAckNeedsNoLease(t *testing.T) {
	r := newRunner(shared(t), "a")
	b := r.take()
	r.commit(stateOps(upsertOp("k", "1")), `"release_lease":true`).is("ack_result", nil)
	r.holdsRows("k=1")
	r.leased(b.lease, true)
}

func TestST43_ShapeOfACommit(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.commit(cycleAck("a", r.take().lease)).onlyKeys("success query_id partition_id queueName state_ops_applied push_results ack_result").
		is("query_id", r.queryID, "partition_id", r.partitionID, "queueName", r.source).
		at("ack_result").onlyKeys("success count lease_released dlq").is("success", true)
	r.partitionID = absentID
	r.commit().is("queueName", nil)
}

func TestST44_ShapeOfARefusal(t *testing.T) {
	r := newRunner(shared(t), "a")
	noEffect(r.post(cyclePath, r.body(stateOps(upsertOp("k", "1")), r.emit("out"), cycleAck("a", absentID))).obj(http.StatusOK)).
		onlyKeys("success error query_id partition_id queueName state_ops_applied push_results ack_result").
		is("success", false, "query_id", r.queryID, "partition_id", r.partitionID, "queueName", r.source, "ack_result", nil)
}

func TestST45_ARepeatedCycleDoublesNothing(t *testing.T) {
	r := newRunner(shared(t), "a", "b")
	b := r.take()
	kept := []string{stateOps(upsertOp("k", "1")), r.emit(""), cycleAck("a", b.lease), keepLease}
	r.commit(kept...)
	noEffect(r.commit(kept...)).at("ack_result").is("count", 0, "lease_released", false)
	released := []string{r.emit(""), cycleAck("b", b.lease)}
	r.commit(released...)
	r.refuse(lostLease, released...)
	flush := []string{stateOps(deleteOp("k")), r.emit("")}
	r.commit(flush...)
	noEffect(r.commit(flush...))
	if got := r.retained(r.sink); got != 3 {
		t.Errorf("the sink holds %d messages, want 3", got)
	}
}
