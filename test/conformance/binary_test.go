package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	form "queend/test/binaryform"
)

// postUndocumented is post for a body or a response that openapi.json does not describe.
func (e *env) postUndocumented(path, body string) reply {
	e.Helper()
	return e.undocumented("POST", path, body)
}

func (e *env) pushBinary(flags byte, messages ...form.Message) reply {
	e.Helper()
	return e.postUndocumented("/api/v1/push", form.Push(flags, messages...))
}

func (e *env) transactBinary(flags byte, head string, messages ...form.Message) reply {
	e.Helper()
	return e.postUndocumented("/api/v1/transaction", form.Transaction(flags, head, messages...))
}

// badBody checks that a body was refused for a cause.
func (r reply) badBody(cause string) {
	r.t.Helper()
	if text := r.obj(http.StatusBadRequest).is("code", "bad_body").str("error"); !strings.Contains(text, cause) {
		r.t.Errorf("%s: the error %q does not say %q", r.what, text, cause)
	}
}

// chosenID is the message id of all frames, since the broker must not rely on it to be unique.
var (
	chosenID     = [16]byte{0x01, 0x90, 0xa0, 0xb0, 0xc0, 0xd0, 0x70, 0x01, 0x80, 0x02, 3, 4, 5, 6, 7, 8}
	chosenIDText = "0190a0b0-c0d0-7001-8002-030405060708"
)

// binaryItems returns the messages that push would send for some ids.
func binaryItems(q, p string, ids ...string) (all []form.Message) {
	for _, id := range ids {
		all = append(all, form.Message{Queue: q, Partition: p, TxnID: id, Payload: payloadOf(id), ID: chosenID})
	}
	return all
}

// formsWithIDs are the flags of the three forms of a push.
var formsWithIDs = []byte{form.IDs, form.IDs | form.Zstd, form.Framed}

func TestB1_TheResultsAreThoseOfJSON(t *testing.T) {
	e := shared(t)
	for _, flags := range formsWithIDs {
		q, twin := e.queue(), e.queue()
		e.push(q, "", "old")
		e.push(twin, "", "old")
		want := e.pushItems(item(twin, "", "a", "1"), item(twin, "", "old", "1"), item(twin, "", "a", "1"), item(twin, "", "b", "1"))
		got := e.pushBinary(flags, binaryItems(q, "", "a", "old", "a", "b")...).arr(http.StatusCreated)
		for i, w := range want {
			got[i].onlyKeys(strings.Join(w.keys(), " "))
			got[i].is("index", i, "queueName", q, "status", w.str("status"), "offset", w.num("offset"), "transaction_id", w.str("transaction_id"))
		}
		if data := e.pin(q, "Default").want("old", "a", "b").msgs[2].at("data").text(); data != payloadOf("b") {
			t.Errorf("the payload is %s", data)
		}
		e.pushBinary(flags).arr(http.StatusCreated)
	}
}

func TestB1_TheTokenIsKeptToItsQueues(t *testing.T) {
	_, e := own(t, "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)
	e = e.as(`{"sub":"ann","role":"read-write","queues":["mine"]}`)
	both := append(binaryItems("mine", "p", "a"), binaryItems("other", "p", "b")...)
	for _, flags := range append(formsWithIDs, form.Counts) {
		e.pushBinary(flags, both...).obj(http.StatusForbidden).is("code", "forbidden_queue")
	}
	e.transactBinary(0, "", both...).obj(http.StatusForbidden).is("code", "forbidden_queue")
	e.pushBinary(form.Framed, binaryItems("mine", "p", "c")...).want(http.StatusCreated)
	e.pop("mine").want("c").msgs[0].is("producerSub", "ann")
}

func TestB2_BodiesThatAreRefused(t *testing.T) {
	e := shared(t)
	q := e.queue()
	whole, frame := form.Push(form.IDs, binaryItems(q, "p", "a", "b")...), form.Frame(binaryItems(q, "", "a")[0])
	for body, cause := range map[string]string{
		whole[:len(whole)-1]: "groups[0]: items[1]: it ends", whole + "x": "1 byte follows the last group",
		"QPB1\x14" + whole[5:]: "no flag 16", "QPB1\x09" + whole[5:]: "exclude each other",
		form.OneGroup(q, 1, form.Compress(frame+frame)):             "follow its last message",
		form.OneGroup(q, 0, "\x28\xb5\x2f\xfd\x00\x38\x01\x00\x00"): "does not declare its size",
	} {
		e.postUndocumented("/api/v1/push", body).badBody(cause)
	}
	e.postUndocumented("/api/v1/push", form.Transaction(0, "", binaryItems(q, "p", "a")...)).badBody("send it to POST /api/v1/transaction")
	if text := e.postUndocumented("/api/v1/transaction", whole).obj(http.StatusBadRequest).str("error"); !strings.Contains(text, "send it to POST /api/v1/push") {
		t.Errorf("a push as a transaction: %s", text)
	}
	e.popNone(q)
}

func TestB3_TheClientChoosesTheMessageID(t *testing.T) {
	b, e := own(t)
	push := func(status string, ids ...string) {
		for _, n := range e.pushBinary(form.Framed, binaryItems("q", "p", ids...)...).arr(http.StatusCreated) {
			n.is("status", status, "message_id", chosenIDText)
		}
	}
	push("queued", "a", "b")
	e.maintenance("maintenance", true)
	push("buffered", "c")
	e.pushBinary(form.Framed|form.Counts, binaryItems("q", "p", "d")...).obj(http.StatusCreated).is("count", 1, "queued", 1)
	e.maintenance("maintenance", false)
	e.eventually("the spool is drained", func() bool { return e.retained("q") == 4 })
	b.Stop()
	e = b.Restart(t)
	popped := e.pop("q").want("a", "b", "c", "d")
	for _, m := range popped.msgs {
		m.is("id", chosenIDText)
	}
	accepted(e.ack("", popped, "a=dlq", "b=dlq")...)
	if letters := e.dlq("q"); len(letters) != 2 {
		t.Errorf("two messages with one id give %d dead letters", len(letters))
	}
	e.pushBinary(form.Framed, form.Message{Queue: "q", Payload: "1"}).badBody("the message id is zero")
}

func TestB4_CountsOfAPush(t *testing.T) {
	_, e := own(t, "QUEEN_ENTRY_MAX_BYTES=1048576")
	large := form.Message{Queue: "q", Partition: "large", Payload: quote(strings.Repeat("x", 1<<20))}
	for _, n := range []int{2, 5000} {
		items := append(binaryItems("q", fmt.Sprint(n), append(series(1, n), "m1")...), large)
		counts := e.pushBinary(form.IDs|form.Counts, items...).obj(http.StatusCreated)
		counts.onlyKeys("count queued duplicate error").is("count", n+2, "queued", n, "duplicate", 1, "error", 1)
	}
}

func TestB5_TheHeadAndTheResults(t *testing.T) {
	e := shared(t)
	for _, flags := range []byte{0, form.Counts} {
		in, out := e.queue(), e.queue()
		e.push(in, "p", "job")
		b := e.pop(in)
		head := `{"operations":[` + txAck("", "job", b.pid(), b.lease, "completed") + `],` +
			`"kv":[{"op":"put","ns":` + quote(in) + `,"key":"k","value":1,"ttlSeconds":60}]}`
		answer := e.transactBinary(flags, head, binaryItems(out, "p", "a", "b", "a")...).obj(http.StatusOK).is("success", true)
		results := answer.list("results")
		results[len(results)-1].is("index", 4, "type", "kv")
		if flags == form.Counts {
			answer.is("pushed", 2, "duplicate", 1, "acked", 1)
			results[0].is("type", "kv")
		} else {
			answer.lacks("pushed")
			results[0].is("index", 0, "type", "ack", "transactionId", "job")
			results[2].is("index", 2, "type", "push", "transactionId", "b", "messageId", chosenIDText, "queueName", out)
			results[3].is("duplicate", true)
		}
		e.transactBinary(flags, "", binaryItems(out, "p", "c", "a")...).obj(http.StatusOK).is("success", false, "reason", "duplicate").lacks("pushed")
		e.pop(out).want("a", "b")
	}
	e.transactBinary(form.IDs, "").obj(http.StatusBadRequest).is("success", false, "reason", "bad_request")
	e.transactBinary(0, "{").obj(http.StatusBadRequest).is("success", false, "reason", "bad_request")
}

func TestB8_CountsOfAnAck(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b", "c")
	b := e.pop(q)
	acks := ackItem("a", b.pid(), b.lease, "") + "," + ackItem("x", b.pid(), b.lease, "") + ",{}"
	counts := e.postUndocumented("/api/v1/ack/batch", `{"acknowledgments":[`+acks+`],"answer":"counts"}`).obj(http.StatusOK)
	counts.onlyKeys("count success failed error").is("count", 3, "success", 1, "failed", 2, "error", unresolvable)
	counts = e.postUndocumented("/api/v1/ack", ackItem("b", b.pid(), b.lease, "", `"answer":"counts"`)).obj(http.StatusOK)
	counts.is("count", 1, "success", 1, "failed", 0, "error", nil)
	accepted(e.post("/api/v1/ack", ackItem("c", b.pid(), b.lease, "", `"answer":7`)).arr(http.StatusOK)...)
}

func TestB9_ACompressedBody(t *testing.T) {
	e := shared(t)
	groups := form.Push(0, binaryItems(e.queue(), "p", "a")...)[5:]
	declaring := func(size int, frame string) reply {
		return e.postUndocumented("/api/v1/push", "QPB1\x01"+form.U32(size)+frame)
	}
	declaring(len(groups)+1, form.Compress(groups)).badBody("does not inflate to the size")
	declaring(len(groups)-1, form.Compress(groups)).badBody("does not inflate to the size")
	declaring(64<<20+1, strings.Repeat("not zstd", 1000)).obj(http.StatusRequestEntityTooLarge).is("code", "too_large")
	declaring(len(groups), form.Compress(groups)).arr(http.StatusCreated)[0].is("offset", 0)
}

func TestB10_TransactionIDs(t *testing.T) {
	e := shared(t)
	q := e.queue()
	with := e.pushBinary(form.IDs, binaryItems(q, "p", "a", "", "")...).arr(http.StatusCreated)
	with[0].is("transaction_id", "a")
	for _, n := range append(with[1:], e.pushBinary(0, binaryItems(q, "p", "a")...).arr(http.StatusCreated)...) {
		n.is("status", "queued", "transaction_id", n.str("message_id"))
	}
}

func TestB11_AMessageWithoutATransactionID(t *testing.T) {
	e := shared(t)
	q := e.queue()
	push := func(q, txn string) node {
		return e.pushBinary(form.Framed, binaryItems(q, "", txn)...).arr(http.StatusCreated)[0].is("transaction_id", chosenIDText)
	}
	push(q, "").is("status", "queued")
	push(q, "").is("status", "duplicate")
	push(q, chosenIDText).is("status", "duplicate")
}

func TestB11_ARepeatMeetsItsOriginalThroughTheSpool(t *testing.T) {
	_, e := own(t)
	q := e.queue()
	frame := binaryItems(q, "", "")
	e.maintenance("maintenance", true)
	for range 2 {
		e.pushBinary(form.Framed, frame...).arr(http.StatusCreated)[0].is("status", "buffered")
	}
	e.pushItems(item(q, "last", "a", "1"))
	e.maintenance("maintenance", false)
	e.eventually("the spool is drained", func() bool { return e.retained(q) >= 2 })
	e.pushBinary(form.Framed, frame...).arr(http.StatusCreated)[0].is("status", "duplicate")
	if stored := e.retained(q); stored != 2 {
		t.Errorf("%d messages are stored, want 2", stored)
	}
}

func TestB12_Headers(t *testing.T) {
	e := shared(t)
	m := binaryItems(e.queue(), "p", "a")[0]
	m.Headers = map[string]string{"kind": "é\"\n", "empty": ""}
	e.pushBinary(form.Framed, m).want(http.StatusCreated)
	e.pop(m.Queue).msgs[0].at("headers").onlyKeys("empty kind").is("kind", "é\"\n", "empty", "")
	m.Headers["large"] = strings.Repeat("x", 16<<10)
	e.pushBinary(form.Framed, m).badBody("headers are larger than 16 KiB")
	unsorted := form.S32("\x08" + string(chosenID[:]) + form.S16("b") + form.S16(form.U16(2)+form.Header("z", "")+form.Header("a", "")) + "1")
	e.postUndocumented("/api/v1/push", form.OneGroup(m.Queue, 1, form.Compress(unsorted))).badBody("sorted")
}

func TestB13_FrameFlags(t *testing.T) {
	e := shared(t)
	for _, flag := range []byte{1, 2, 4, 16, 128} {
		frame := []byte(form.Frame(binaryItems("", "", "a")[0]))
		frame[4] = flag
		e.postUndocumented("/api/v1/push", form.OneGroup(e.queue(), 1, form.Compress(string(frame)))).badBody("may set only 8")
	}
}

func TestB14_Order(t *testing.T) {
	e := shared(t)
	for _, flags := range formsWithIDs {
		q := e.queue()
		items := slices.Concat(binaryItems(q, "p", "a", "b"), binaryItems(q, "other", "c"), binaryItems(q, "p", "d"))
		results := e.pushBinary(flags, items...).arr(http.StatusCreated)
		for i, offset := range []int{0, 1, 0, 2} {
			results[i].is("index", i, "transaction_id", items[i].TxnID, "offset", offset)
		}
		e.pin(q, "p").want("a", "b", "d")
	}
}

func TestB15_AHeadWithoutOperations(t *testing.T) {
	e := shared(t)
	q := e.queue()
	for i, head := range []string{"", `{"requiredLeases":[]}`, `{"operations":[]}`} {
		e.transactBinary(0, head, binaryItems(q, "p", fmt.Sprint(i))...).obj(http.StatusOK).is("success", true)
	}
	e.pop(q).want("0", "1", "2")
}

func TestB16_Limits(t *testing.T) {
	_, e := own(t, "QUEEN_MAX_BODY_BYTES=1048576")
	for _, flags := range formsWithIDs {
		push := func(queue, txn, payload string) reply {
			return e.pushBinary(flags, binaryItems("q", "p", "first")[0], form.Message{Queue: queue, TxnID: txn, Payload: payload, ID: chosenID})
		}
		push("a\n", "", "1").badBody("queue has a control character")
		push("q", "\xff", "1").badBody("transactionId is not UTF-8")
		push("q", "", `1,"x":2`).badBody("payload is not one JSON value")
		push("q", "", strings.Repeat("[", 510)+strings.Repeat("]", 510)).badBody("payload")
		push(strings.Repeat("q", 412), "", "1").obj(http.StatusRequestEntityTooLarge).is("code", "name_too_long")
	}
	half := quote(strings.Repeat("x", 1<<19))
	large := []form.Message{{Queue: "q", Payload: half, ID: chosenID}, {Queue: "r", Payload: half, ID: chosenID}}
	e.pushBinary(form.Framed, large...).want(http.StatusRequestEntityTooLarge)
	e.transactBinary(0, "", large...).want(http.StatusRequestEntityTooLarge)
	escaped := form.Message{Queue: "q", Payload: "1", ID: chosenID, Headers: map[string]string{"h": strings.Repeat("\x00", 2000)}}
	e.pushBinary(form.Framed, slices.Repeat([]form.Message{escaped}, 100)...).want(http.StatusRequestEntityTooLarge)
	e.popNone("q")
}

func TestB17_PopsStayJSON(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.pushBinary(form.Framed, binaryItems(q, "p", "a")...).want(http.StatusCreated)
	e.pop(q, "frames=true").want("a").lacks("frames")
}
