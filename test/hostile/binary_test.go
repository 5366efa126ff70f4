package hostile

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"queend/test/binaryform"
)

func (s *loadedBroker) binaryCases() []boundsCase {
	binary := func(path, form, want string, count int, body func() string) boundsCase {
		return boundsCase{route: "POST " + path, form: "binary, " + form, after: s.dropScratch, prepare: func() boundsRequest {
			return boundsRequest{path, []byte(body()), want, count}
		}}
	}
	apart := func(n int) (all []binaryform.Message) {
		for i := range n {
			all = append(all, binaryform.Message{Queue: "scratch", Partition: fmt.Sprint(i), Payload: "1", ID: [16]byte{1}})
		}
		return all
	}
	const push, queued = "/api/v1/push", `"status":"queued"`
	most := s.items / 100 * 99 // as in pushCases
	return []boundsCase{
		binary(push, "most items, one partition", queued, most, func() string { return binaryform.Push(0, slices.Repeat(apart(1), most)...) }),
		binary(push, "100,000 compressed groups", queued, s.items/10, func() string { return binaryform.Push(binaryform.Framed, apart(s.items/10)...) }),
		binary(push, "largest payload", queued, 1, func() string {
			return binaryform.Push(0, binaryform.Message{Queue: "scratch", Payload: textOf(s.bytes)})
		}),
		binary("/api/v1/transaction", "10,000 compressed groups", `"messageId"`, s.items/100, func() string {
			return binaryform.Transaction(0, "", apart(s.items/100)...)
		}),
	}
}

// Each body has about a kilobyte and inflates to the limit. Together they have more than the memory
// that the broker may take.
func TestManyBinaryBodiesThatInflateTakeBoundedMemory(t *testing.T) {
	t.Parallel()
	const limit, requests = 8 * mebi, 48
	n := start(t, fmt.Sprint("QUEEN_MAX_BODY_BYTES=", limit))
	unfinished := `"` + strings.Repeat("x", limit-100) // it is refused only after all of it has been read
	body := binaryform.Push(binaryform.Framed, binaryform.Message{Queue: "q", Payload: unfinished, ID: [16]byte{1}})
	var senders sync.WaitGroup
	for range requests {
		senders.Go(func() {
			if a := n.do("POST", "/api/v1/push", body); a.status != 400 && a.status != 429 {
				t.Errorf("%d %.200s", a.status, a.body)
			}
		})
	}
	senders.Wait()
	if _, peak := n.memory(); peak > requests*limit/2 {
		t.Errorf("it took %d MiB", peak/mebi)
	}
	n.expectBodiesReleased()
	n.healthy()
}
