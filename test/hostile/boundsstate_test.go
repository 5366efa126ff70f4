package hostile

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// layout is the size of the state and of the requests in BenchmarkBounds.
type layout struct {
	wide        int // partitions of the queue "wide", which has wideGroups groups and two messages in each
	fan         int // partitions of the queue "fan"
	groups      int // of the queue "fan"
	queues      int // in the namespace "many", with manyPartitions partitions each
	deadLetters int // dead letters of the queue "dead"
	items       int // of the requests with the most items
	batch       int // of the largest pop
	bytes       int // of the largest payload
	traces      int // of one message, with bytes/1000 of data each
}

const (
	wideGroups     = 10
	manyPartitions = 10
)

var (
	fullLayout = layout{
		wide: 900_000, fan: 4000, groups: 1000, queues: 10_000, deadLetters: 1_000_000,
		items: 1_000_000, batch: 100_000, bytes: 60 * mebi, traces: 5000,
	}
	smallLayout = layout{wide: 300, fan: 20, groups: 12, queues: 15, deadLetters: 300, items: 400, batch: 100, bytes: 64 << 10, traces: 20}
)

// loadedBroker is a broker that holds the state of a layout.
type loadedBroker struct {
	*node
	layout
	bystander *http.Client // with a connection of its own
	between   string       // a time after the first message of each partition of "wide", and before the second
	names     int          // names returned by fresh
}

func newLoadedBroker(t testing.TB, l layout, env ...string) *loadedBroker {
	env = append(env, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("5a", 32), "QUEEN_STMT_TIMEOUT_MS=60000", "QUEEN_SQS_ENABLED=true",
		"QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH=1000000")
	s := &loadedBroker{node: start(t, env...), layout: l, bystander: &http.Client{Transport: &http.Transport{}, Timeout: patience}}
	t.Cleanup(s.bystander.CloseIdleConnections)
	s.fill(l.wide, func(i int) string { return tinyItem("wide", i) })
	time.Sleep(2 * time.Millisecond) // between is in milliseconds
	s.between = time.Now().UTC().Format("2006-01-02T15:04:05.000Z")
	s.fill(l.wide, func(i int) string { return tinyItem("wide", i) })
	s.fill(l.fan, func(i int) string { return tinyItem("fan", i) })
	s.fill(l.queues*manyPartitions, func(i int) string { return tinyItem(fmt.Sprint("many.q", i/manyPartitions), i%manyPartitions) })
	for g := range wideGroups {
		s.pop("wide", fmt.Sprint("batch=1&subscriptionMode=all&consumerGroup=w", g))
	}
	for g := range l.groups {
		s.pop("fan", fmt.Sprint("batch=1&subscriptionMode=all&consumerGroup=f", g))
	}
	s.must(200, "GET", "/api/v1/pop?namespace=many&subscriptionMode=all&consumerGroup=everywhere", "")
	s.refillDeadLetters()
	for range l.traces {
		s.must(201, "POST", "/api/v1/traces", `{"partitionId":"p","transactionId":"t","traceNames":["n"],"data":`+textOf(l.bytes/1000)+`}`)
	}
	// After a restart nothing is cached, and the messages are read from segment files.
	s.Stop()
	s.boot()
	return s
}

func tinyItem(queue string, partition int) string {
	return fmt.Sprintf(`{"queue":"%s","partition":"%d","payload":1}`, queue, partition)
}

// textOf is a JSON string of about n bytes.
func textOf(n int) string { return `"` + strings.Repeat("x", n) + `"` }

// listOf is a JSON array of n elements between a head and a tail.
func listOf(head string, n int, element func(i int) string, tail string) []byte {
	out := []byte(head + "[")
	for i := range n {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, element(i)...)
	}
	return append(out, "]"+tail...)
}

// post sends n elements in requests of a moderate size.
func (s *loadedBroker) post(path, head string, n, each int, element func(i int) string) {
	for from := 0; from < n; from += each {
		body := listOf(head, min(each, n-from), func(i int) string { return element(from + i) }, "}")
		s.send(boundsCase{route: "POST " + path}, boundsRequest{path: path, body: body}, io.Discard)
	}
}

func (s *loadedBroker) fill(n int, item func(i int) string) {
	s.post("/api/v1/push", `{"items":`, n, 2000, item)
}

// fresh returns a name that has not been used.
func (s *loadedBroker) fresh() string {
	s.names++
	return fmt.Sprint("n", s.names)
}

func letter(i int) string {
	return fmt.Sprintf(`{"partition":"%d","consumerGroup":"g%d","transactionId":"t%d","offset":%d,"errorMessage":"e%d","payload":1}`, i%100, i%10, i, i/100, i%7)
}

// refillDeadLetters brings the queue "dead" back to its number of dead letters.
func (s *loadedBroker) refillDeadLetters() {
	s.must(200, "POST", "/api/v1/configure", `{"queue":"dead"}`)
	var page struct {
		Total int `json:"totalCount"`
	}
	s.get("/api/v1/dlq?queue=dead&limit=1", &page)
	s.post("/internal/import", `{"queue":"dead","deadLetters":`, s.deadLetters-page.Total, 10_000, letter)
}

func (s *loadedBroker) get(path string, into any) {
	if err := json.Unmarshal(s.must(200, "GET", path, "").body, into); err != nil {
		s.t.Fatal(err)
	}
}

// newestDeadLetter returns the id of a dead letter, and its address as a path.
func (s *loadedBroker) newestDeadLetter() (id, address string) {
	var page struct {
		Messages []struct{ ID, PartitionID, TransactionID string }
	}
	s.get("/api/v1/dlq?queue=dead&limit=1", &page)
	l := page.Messages[0]
	return l.ID, l.PartitionID + "/" + l.TransactionID
}

// fillScratch pushes n messages with the ids 0, 1, … to the partitions of the queue "scratch",
// round-robin. more is the rest of each item, including its payload.
func (s *loadedBroker) fillScratch(n, partitions int, more string) {
	s.post("/api/v1/push", `{"items":`, n, max(1, min(2000, mebi/len(more))), func(i int) string {
		return fmt.Sprintf(`{"queue":"scratch","partition":"%d","transactionId":"%d",%s}`, i%partitions, i, more)
	})
}

// leaseScratch pops n messages of the queue "scratch" and returns acks for them, without
// their closing braces.
func (s *loadedBroker) leaseScratch(n int) (acks []string) {
	for len(acks) < n {
		p := s.pop("scratch", "partitions=64&leaseSeconds=600&batch=100000")
		if len(p.Messages) == 0 {
			s.t.Fatalf("%d messages were leased, want %d", len(acks), n)
		}
		for _, m := range p.Messages {
			acks = append(acks, fmt.Sprintf(`{"transactionId":"%s","partitionId":"%s","leaseId":"%s"`, m.Txn, m.PartitionID, p.LeaseID))
		}
	}
	return acks
}

// dropScratch also turns encryption off, which the broker remembers for the name of a deleted queue.
func (s *loadedBroker) dropScratch() {
	const queue = "/api/v1/resources/queues/scratch"
	s.must(200, "DELETE", queue, "")
	s.must(200, "POST", "/api/v1/configure", `{"queue":"scratch","options":{"encryptionEnabled":false}}`)
	s.must(200, "DELETE", queue, "")
}
