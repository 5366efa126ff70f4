package conformance

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"
)

// The tests in this file send what the stream runners of the SDKs send.

// inRunnerOrder checks that sorting the messages of a partition as a runner does keeps their order.
func inRunnerOrder(t *testing.T, b batch) {
	t.Helper()
	for i, m := range b.msgs[1:] {
		if before := b.msgs[i]; m.when("createdAt").Before(before.when("createdAt")) || m.str("id") <= before.str("id") {
			t.Fatalf("%s follows %s", m.text(), before.text())
		}
	}
}

// minuteKey and minuteValue make the row of a tumbling window of a minute.
func minuteKey(minute int) string {
	return "tumb:60\x1f" + time.Unix(int64(60*minute), 0).UTC().Format("2006-01-02T15:04:05.000Z") + "\x1facct"
}

func minuteValue(minute int) string {
	return fmt.Sprintf(`{"acc":{"sum":1},"windowStart":%d,"windowEnd":%d}`, 60000*minute, 60000*(minute+1))
}

func openMinute(minute int) string { return upsertOp(minuteKey(minute), minuteValue(minute)) }

// ripeMinutes are the filters of an idle flush at the start of a minute.
func ripeMinutes(minute int) string {
	return fmt.Sprintf(`"key_prefix":"tumb:60\u001f","ripe_at_or_before":%d`, 60000*minute)
}

func TestST46_IdsAndTimesRiseInLogOrder(t *testing.T) {
	r := newRunner(shared(t))
	var racing []*pending
	for range 8 {
		it := item(r.sink, "p", "", "1")
		racing = append(racing,
			r.start("POST", "/api/v1/push", `{"items":[`+it+","+it+`]}`),
			r.start("POST", "/api/v1/transaction", `{"operations":[`+txPush(it, it)+`]}`),
			r.start("POST", cyclePath, r.body(cyclePushes(it, it))))
	}
	for _, p := range racing {
		p.wait(time.Minute)
	}
	b := r.output()
	if inRunnerOrder(t, b); len(b.msgs) != 48 {
		t.Errorf("%d messages", len(b.msgs))
	}
}

func TestST46_ARunnerSortsFallingIdsIntoLogOrder(t *testing.T) {
	r := newRunner(shared(t))
	var items []string
	for i, id := range []int{3, 4, 5, 1, 2, 0} {
		const format = `{"queue":%q,"transactionId":"%c","messageId":"7c0e0000-0000-4000-8000-00000000000%d"}`
		items = append(items, fmt.Sprintf(format, r.source, "cbdeaf"[i], id))
	}
	r.commit(cyclePushes(items...))
	taken := r.take().want("c", "b", "d", "e", "a", "f")
	r.partitionID = taken.msgs[0].str("partitionId")
	r.commit(cycleAck("f", taken.lease))
	first := r.pop(r.source, all("plain"), "batch=1").want("c")
	r.ack("plain", first, "c=completed") // which no runner does
	sorted, plain := taken.msgs, r.pop(r.source, all("plain")).want("b", "d", "e", "a", "f").msgs
	stored := first.msgs[0].when("createdAt")
	for i := 1; i < len(sorted); i++ {
		before, m := sorted[i-1], sorted[i]
		earlier, at := before.when("createdAt"), m.when("createdAt")
		by := func(member string) int { return cmp.Compare(before.str(member), m.str(member)) }
		inJavaScript := cmp.Or(cmp.Compare(earlier.UnixMilli(), at.UnixMilli()), by("id"))
		inGo := cmp.Or(earlier.Compare(at), by("transactionId"))
		movedTooFar := at.Sub(stored) > 3*time.Millisecond || at.Unix() != stored.Unix()
		if inJavaScript >= 0 || inGo >= 0 || movedTooFar {
			t.Errorf("%s follows %s", m.text(), before.text())
		}
		if !plain[i-1].when("createdAt").Equal(stored) {
			t.Errorf("another group gets %s", plain[i-1].text())
		}
	}
}

func TestST47_ThePopOfARunner(t *testing.T) {
	r := newRunner(shared(t))
	for _, p := range series(1, 5) {
		r.push(r.source, p, p)
	}
	b := r.pop(r.source, "batch=200&wait=true&timeout=1000&partitions=4", all("streams."+r.queryName))
	if len(b.msgs) != 4 || b.lease == "" {
		t.Errorf("%d messages under lease %q", len(b.msgs), b.lease)
	}
}

func TestST48_EveryMessageHasWhatACycleNeeds(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.push(r.source, "other", "b")
	b := r.take("partitions=4")
	for _, m := range b.msgs {
		m.hasKeys("id partition createdAt data").is("consumerGroup", runnerGroup)
		r.partitionID = m.str("partitionId")
		r.commit(cycleAck(m.str("transactionId"), m.str("leaseId")))
	}
	if got := r.pending(r.source, runnerGroup); got != 0 {
		t.Errorf("%d messages are pending", got)
	}
}

func TestST49_NewGroupsCanStartAtTheOldestMessage(t *testing.T) {
	_, e := own(t, "DEFAULT_SUBSCRIPTION_MODE=all")
	r := newRunner(e, "a")
	r.commit(r.emit("out"), cycleAck("a", r.pop(r.source, group(runnerGroup)).want("a").lease))
	r.pop(r.sink, group("reader")).want("out")
}

func TestST50_ACycleCountsAsAnAckAndAPush(t *testing.T) {
	_, e := own(t)
	r := newRunner(e, "a", "b", "c")
	b := r.take()
	r.refuse(lostLease, r.emit("x"), cycleAck("c", absentID))
	r.commit(r.emit("x", "y"), cycleAck("c", b.lease, `"count":3`))
	for name, n := range map[string]int{"ack_requests": 1, "ack_messages": 3, "push_requests": 2, "push_messages": 5} {
		total, process := fmt.Sprintf(`queen_cluster_%s_total{scope="cluster"} %d`, name, n), fmt.Sprintf("queen_process_%s_total %d", name, n)
		r.eventually(total+" and "+process, func() bool {
			lines := r.scrape()
			return slices.Contains(lines, total) && (clustered || slices.Contains(lines, process)) // a follower answers no request itself
		})
	}
	for queue, counts := range map[string][]int64{r.source: {1, 3, 3}, r.sink: {1, 2, 0}} {
		for _, point := range r.get("/api/v1/analytics/queue-ops?queue=" + queue).obj(http.StatusOK).list("series") {
			for i, key := range []string{"pushRequests", "pushMessages", "ackSuccess"} {
				counts[i] -= point.num(key)
			}
		}
		if fmt.Sprint(counts) != "[0 0 0]" {
			t.Errorf("the traffic of %s is short by %v", queue, counts)
		}
	}
}

func TestST51_TheMainLoop(t *testing.T) {
	r := newRunner(shared(t), series(1, 4)...)
	r.take("batch=2", "leaseSeconds=1") // the user's code throws
	for _, last := range []string{"m2", "m4"} {
		b, count := r.take("batch=2"), int64(0)
		for _, row := range r.rows(`"keys":[]`) {
			count = row.num("value")
		}
		r.commit(stateOps(upsertOp("count", fmt.Sprint(count+2))), cyclePushes(), cycleAck(last, b.lease, `"status":"completed","count":2`))
	}
	r.holdsRows("count=4")
	r.takeNone()
}

func TestST52_OnlyWindowsAreRipe(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(openMinute(0), upsertOp("slide:60:30\x1f1970\x1fu", minuteValue(0)), upsertOp("cron:minute\x1f1970\x1fu", minuteValue(0)),
		upsertOp("sess:5\x1fopen\x1fu", `{"acc":1,"sessionStart":1,"lastEventTime":2}`), upsertOp("__wm__", `{"eventTimeMs":1}`), upsertOp("u", `{"tokens":1}`)))
	if rows, ripe := r.rows(), r.rows(`"ripe_at_or_before":60000`); len(rows) != 6 || len(ripe) != 3 {
		t.Errorf("%d rows, of which %d are ripe", len(rows), len(ripe))
	}
}

func TestST53_ClosingAWindow(t *testing.T) {
	r := newRunner(shared(t), "a", "b")
	r.commit(stateOps(openMinute(0)), cycleAck("a", r.take().lease))
	r.commit(stateOps(deleteOp(minuteKey(0)), deleteOp(minuteKey(1)), openMinute(2)), r.emit("0", "1"), cycleAck("b", r.take().lease))
	r.holdsRows(minuteKey(2) + "=" + minuteValue(2))
	r.output().want("0", "1")
}

func TestST54_TheWatermarkIsAnOrdinaryRow(t *testing.T) {
	r := newRunner(shared(t))
	r.commit(stateOps(upsertOp("__wm__", `{"eventTimeMs":9}`)))
	r.commit(stateOps(upsertOp("__wm__", `{"eventTimeMs":5}`)))
	r.holdsRows(`__wm__={"eventTimeMs":5}`)
	r.holdsRows("", ripeMinutes(1))
	r.register("h2", `"reset":true`).want(http.StatusOK)
	r.holdsRows("")
}

func TestST55_TheIdleFlush(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.commit(stateOps(openMinute(0), openMinute(1)), cycleAck("a", r.take().lease))
	r.holdsRows(minuteKey(0)+"="+minuteValue(0), ripeMinutes(1))
	r.postAnything(cyclePath, r.body(stateOps(deleteOp(minuteKey(0))), r.emit("0"), `"ack":null,"release_lease":true`)).is("state_ops_applied", 1)
	r.holdsRows("", ripeMinutes(1))
	r.output().want("0")
}

func TestST56_AGateLetsAPartOfABatchPass(t *testing.T) {
	r := newRunner(shared(t), series(1, 4)...)
	b := r.take("leaseSeconds=2")
	r.commit(stateOps(upsertOp("u", `{"tokens":0}`)), r.emit("m1", "m2"), cycleAck("m2", b.lease, `"count":2`), keepLease)
	r.commit(r.emit("m3", "m4"), cycleAck("m4", r.take().want("m3", "m4").lease, `"count":2`))
	r.output().want(series(1, 4)...)
}

func TestST57_AFlushYieldsToTheMainLoop(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.commit(stateOps(openMinute(0), openMinute(1), openMinute(2)))
	flush := func(minutes ...int) string {
		var ops []string
		for _, minute := range minutes {
			ops = append(ops, deleteOp(minuteKey(minute)))
		}
		return stateOps(ops...)
	}
	b := r.take()
	noEffect(r.commit(flush(0), r.emit("flushed")))
	r.commit(flush(2, 3)).is("state_ops_applied", 2) // without pushes
	r.commit(flush(0), r.emit("main"), cycleAck("a", b.lease))
	noEffect(r.commit(flush(1, 0), r.emit("flushed")))
	r.holdsRows(minuteKey(1) + "=" + minuteValue(1))
	r.output().want("main")
}

// A restart of a cluster elects a leader anew, which has not served the read.
func TestST57_AFlushYieldsIfItsRowHasChanged(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			b, e := own(t)
			r := newRunner(e, "a", "b")
			count := func(n int) string { return upsertOp(minuteKey(0), fmt.Sprintf(`{"acc":%d,"windowEnd":60000}`, n)) }
			closing := stateOps(deleteOp(minuteKey(0)))
			r.commit(stateOps(count(1)), cycleAck("a", r.take().lease))
			r.rows(ripeMinutes(1))
			lease := r.take().lease
			r.rows()
			r.commit(stateOps(count(2)), cycleAck("b", lease))
			if restarts {
				b.Kill()
				r = r.on(b.Restart(t))
			}
			noEffect(r.commit(closing, r.emit("one")))
			for ticks := 0; len(r.rows(ripeMinutes(1))) > 0; ticks++ {
				if ticks == 3 || ticks == 2 && !restarts { // a read from before a restart counts as stale
					t.Fatal(ticks, "ticks have not closed the window")
				}
				r.commit(closing, r.emit("two"))
			}
			r.output().want("two")
		})
	}
}

func TestST58_AWindowHasNoOutputBeforeItsEnd(t *testing.T) {
	r := newRunner(shared(t), "a")
	r.commit(stateOps(openMinute(0)), cycleAck("a", r.take().lease))
	r.holdsRows("", `"ripe_at_or_before":59999`)
	r.holdsRows(minuteKey(0)+"="+minuteValue(0), `"ripe_at_or_before":60000`)
	r.notThere(r.sink) // the broker closes no window by itself
}
