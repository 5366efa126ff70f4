package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// fetch reads by offset; more is further top-level members with a comma.
func (e *env) fetch(more string, entries ...string) []node {
	e.Helper()
	n := e.post("/api/v1/fetch", `{"entries":[`+strings.Join(entries, ",")+`]`+more+`}`).obj(http.StatusOK).
		onlyKeys("entries")
	out := n.list("entries")
	if len(out) != len(entries) {
		e.Fatalf("%d entries for %d", len(out), len(entries))
	}
	return out
}

// entry writes a fetch entry.
func entry(q, p string, offset int, more ...string) string {
	return fmt.Sprintf(`{"queue":%s,"partition":%s,"offset":%d%s}`, quote(q), quote(p), offset, strings.Join(more, ""))
}

func TestS11_FetchShape(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b")
	n := e.fetch("", entry(q, "p", 0))[0]
	n.onlyKeys("queue partition records highWatermark logStartOffset")
	n.is("queue", q, "partition", "p", "highWatermark", 2, "logStartOffset", 0)
	recs := n.list("records")
	if len(recs) != 2 {
		t.Fatalf("%d records", len(recs))
	}
	for i, r := range recs {
		r.onlyKeys("offset transactionId payload ts").is("offset", i, "transactionId", []string{"a", "b"}[i])
		r.matches(timeMicro, "ts")
		if got := r.at("payload").text(); got != payloadOf([]string{"a", "b"}[i]) {
			t.Errorf("payload %s", got)
		}
	}
	e.pop(q).msgs[0].is("createdAt", recs[0].str("ts"))
}

func TestS11_FetchMovesNothing(t *testing.T) {
	e := shared(t)
	q, g := e.queue(), e.name("g")
	e.push(q, "p", "a", "b", "c")
	b := e.pop(q, all(g), "batch=1")
	if n := len(e.fetch("", entry(q, "p", 0))[0].list("records")); n != 3 {
		t.Errorf("%d records beside a lease", n)
	}
	e.leased(b.lease, true)
	e.depth(q, g).is("pending", 3, "processing", 1)
	e.finish(g, b)
	e.fetch("", entry(q, "p", 0))[0].at("records", 0).is("transactionId", "a")
	e.pop(q, group(g)).want("b", "c").attempt(1)
}

func TestS11_FetchFromTheMiddleAndTheEnd(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b", "c")
	out := e.fetch("", entry(q, "p", 2), entry(q, "p", 3), entry(q, "p", 4), entry(e.queue(), "p", 0), entry(q, "unwritten", 0))
	out[0].at("records", 0).is("offset", 2, "transactionId", "c")
	if len(out[1].lacks("error").list("records")) != 0 {
		t.Error("records at the end")
	}
	out[1].is("highWatermark", 3)
	out[2].is("error", "OFFSET_OUT_OF_RANGE")
	out[3].is("error", "UNKNOWN_TOPIC_OR_PARTITION")
	if len(out[4].lacks("error").is("highWatermark", 0).list("records")) != 0 {
		t.Error("records in an unwritten partition")
	}
}

func TestS11_FetchBelowTheLogStart(t *testing.T) {
	e := shared(t, "R90")
	q := e.queue()
	expire(e, q, "a", "b")
	e.configure(q, `{}`)
	e.push(q, "p", "c")
	out := e.fetch("", entry(q, "p", 0), entry(q, "p", 2))
	out[0].is("error", "OFFSET_OUT_OF_RANGE", "logStartOffset", 2, "highWatermark", 3)
	out[1].at("records", 0).is("offset", 2, "transactionId", "c")
}

func TestS11_FetchPartitionForms(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "", "d")
	e.push(q, "7", "n")
	out := e.fetch("", `{"queue":`+quote(q)+`,"offset":0}`,
		`{"queue":`+quote(q)+`,"partition":null,"offset":0}`,
		`{"queue":`+quote(q)+`,"partition":7}`)
	out[0].at("records", 0).is("transactionId", "d")
	out[1].at("records", 0).is("transactionId", "d")
	out[2].at("records", 0).is("transactionId", "n")
}

func TestS11_ReadsByOffsetRefuseBadShapes(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a")
	if n := len(e.fetch("", slices.Repeat([]string{entry(q, "p", 0)}, 1024)...)); n != 1024 {
		t.Errorf("%d entries", n)
	}
	e.post("/api/v1/fetch", `{"entries":[],"maxWaitMs":-1}`).obj(http.StatusBadRequest).hasKeys("error")
	tooMany := strings.Repeat(`{"queue":"q","offset":0,"timestamp":0},`, 1024) + `{"queue":"q","timestamp":0}`
	for path, members := range map[string][]string{
		"/api/v1/fetch": {`"offset":-1`, `"offset":"x"`, `"partition":true`, `"partition":{}`},
		"/api/v1/fetch/offsets": {
			`"partition":"p"`, `"timestamp":"soon"`, `"timestamp":1.5`, `"timestamp":9223372036854775807`,
		},
		"/api/v1/partitions/changed": {`"since":"soon"`, `"limit":"x"`},
	} {
		bodies := []string{"", "{", "[]", "{}", `{"entries":{}}`, `{"entries":null}`}
		for _, entries := range []string{"7", "{}", `{"offset":0}`, `{"queue":7}`, tooMany} {
			bodies = append(bodies, `{"entries":[`+entries+`]}`)
		}
		for _, member := range members {
			bodies = append(bodies, `{"entries":[{"queue":"q",`+member+`}]}`)
		}
		for _, body := range bodies {
			e.post(path, body).obj(http.StatusBadRequest).hasKeys("error")
		}
		e.post(path, `{"entries":[]}`).obj(http.StatusOK).none("entries")
	}
}

func TestS11_FetchMaxBytes(t *testing.T) {
	e := shared(t)
	q := e.queue()
	big := `"` + strings.Repeat("x", 3000) + `"`
	e.pushItems(item(q, "p", "a", big), item(q, "p", "b", big), item(q, "p", "c", big))
	if n := len(e.fetch("", entry(q, "p", 0, `,"maxBytes":4000`))[0].list("records")); n < 1 || n > 2 {
		t.Errorf("4000 bytes hold %d records of 3000", n)
	}
	if n := len(e.fetch("", entry(q, "p", 0, `,"maxBytes":1`))[0].list("records")); n != 1 {
		t.Errorf("one byte holds %d records", n)
	}
}

func TestS11_FetchWaits(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a")
	begun := time.Now()
	if n := len(e.fetch(`,"maxWaitMs":800,"minBytes":1`, entry(q, "p", 1))[0].list("records")); n != 0 {
		t.Errorf("%d records", n)
	}
	e.atLeast(begun, 600*time.Millisecond, "empty answer")
}

func TestS11_APushWakesAFetch(t *testing.T) {
	b, e := own(t)
	q := e.queue()
	e.push(q, "p", "a")
	body := `{"entries":[` + entry(q, "p", 1) + "," + entry(q, "new", 0) + `],"maxWaitMs":20000,"minBytes":1}`
	for i, partition := range []string{"p", "new"} {
		p := e.start("POST", "/api/v1/fetch", body)
		e.awaitWaiting(b, "fetch")
		e.push(q, "other", partition)
		p.stillParked()
		e.push(q, partition, "b")
		p.wait(10*time.Second).obj(http.StatusOK).at("entries", i, "records", 0).is("transactionId", "b")
		body = strings.Replace(body, entry(q, "p", 1), entry(q, "p", 2), 1)
	}
}

func TestS11_FetchOffsets(t *testing.T) {
	e := shared(t)
	q := e.queue()
	for _, id := range []string{"a", "b", "c"} {
		e.push(q, "p", id)
	}
	msgs := e.pop(q).msgs
	ask := func(stamp string) node {
		return e.post("/api/v1/fetch/offsets", `{"entries":[{"queue":`+quote(q)+`,"partition":"p","timestamp":`+stamp+`}]}`).obj(http.StatusOK).at("entries", 0)
	}
	n := ask(quote(msgs[1].str("createdAt"))).onlyKeys("queue partition offset ts highWatermark logStartOffset")
	n.is("queue", q, "partition", "p", "offset", 1, "ts", msgs[1].str("createdAt"), "highWatermark", 3, "logStartOffset", 0)
	ask(`"2001-01-01"`).is("offset", 0)
	ask("0").is("offset", 0)
	ask(`"2001-01-01T00:00:00Z"`).is("offset", 0, "ts", msgs[0].str("createdAt"))
	ask(`"2999-01-01T00:00:00Z"`).is("offset", nil, "ts", nil, "highWatermark", 3)
	ask(fmt.Sprint(time.Now().Add(time.Hour).UnixMilli())).is("offset", nil)
	e.post("/api/v1/fetch/offsets", `{"entries":[{"queue":"`+e.queue()+`","timestamp":0}]}`).obj(http.StatusOK).
		at("entries", 0).is("error", "UNKNOWN_TOPIC_OR_PARTITION", "partition", "Default")
}

func TestS11_PartitionsChanged(t *testing.T) {
	e := shared(t)
	q := queueWithPartitions(e, 5)
	ask := func(more string) node {
		return e.post("/api/v1/partitions/changed", `{"entries":[{"queue":`+quote(q)+more+`}]}`).obj(http.StatusOK)
	}
	n := ask(`,"since":null,"after":null`).onlyKeys("safeTime safeTimeDegraded entries").is("safeTimeDegraded", false)
	n.when("safeTime")
	first := n.at("entries", 0).onlyKeys("queue partitions next").is("queue", q, "next", nil)
	if len(first.list("partitions")) != 5 {
		t.Errorf("%d partitions", len(first.list("partitions")))
	}
	first.at("partitions", 0).onlyKeys("id name lastOffset logStart lastWriteAt").is("lastOffset", 0, "logStart", 0)
	var since string
	e.eventually("nothing has changed since the safe time", func() bool {
		since = ask("").str("safeTime")
		return len(ask(`,"since":`+quote(since)).list("entries", 0, "partitions")) == 0
	})
	e.push(q, "p3", "again")
	changed := ask(`,"since":`+quote(since)).list("entries", 0, "partitions")
	if len(changed) != 1 {
		t.Fatalf("%d partitions have changed", len(changed))
	}
	changed[0].is("name", "p3", "lastOffset", 1)

	var seen []string
	after := ""
	for range 5 {
		page := ask(`,"limit":2`+after).at("entries", 0)
		for _, p := range page.list("partitions") {
			seen = append(seen, p.str("name"))
		}
		if page.at("next").text() == "null" {
			break
		}
		after = `,"after":` + page.at("next").text()
	}
	if !slices.Equal(seen, []string{"p0", "p1", "p2", "p3", "p4"}) {
		t.Errorf("the pages have %v", seen)
	}
}

func TestS11_PartitionsChangedErrors(t *testing.T) {
	e := shared(t)
	q := queueWithPartitions(e, 1)
	n := e.post("/api/v1/partitions/changed", `{"entries":[{"queue":"`+e.queue()+`"},{"queue":`+quote(q)+`,"after":"nonsense"}]}`).obj(http.StatusOK)
	n.at("entries", 0).is("error", "UNKNOWN_TOPIC_OR_PARTITION")
	n.at("entries", 1).is("error", "BAD_CURSOR")
	e.post("/api/v1/partitions/changed", `{"entries":[{"queue":""}]}`).obj(http.StatusBadRequest).hasKeys("error")
}

func TestS11_AReaderIsToldThatItsOffsetWasGivenOutAgain(t *testing.T) {
	e := shared(t)
	q := e.queue()
	e.push(q, "p", "a", "b", "c")
	seen := `,"previousTs":` + quote(e.fetch("", entry(q, "p", 0))[0].list("records")[1].str("ts"))
	e.push(q, "p", "d")
	e.fetch("", entry(q, "p", 2, seen))[0].lacks("error").list("records")[0].is("transactionId", "c")
	e.del("/api/v1/resources/queues/" + seg(q)).want(http.StatusOK)
	e.push(q, "p", "w", "x", "y", "z")
	for _, offset := range []int{2, 4} {
		n := e.fetch(`,"maxWaitMs":30000`, entry(q, "p", offset, seen))[0].is("error", "OFFSET_DIVERGED")
		if len(n.list("records")) > 0 {
			t.Errorf("offset %d has records", offset)
		}
	}
}
