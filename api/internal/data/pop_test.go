package data

import (
	"math/rand/v2"
	"strings"
	"testing"

	"queend"
	"queend/broker"
	"queend/segment"
)

func TestAMessageIsEncodedTheSameAfterAnyOther(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	res := &broker.PopResult{Group: "g", LeaseID: queend.ID{7}}
	for range 200 {
		part := byte(1 + rnd.IntN(2))
		m := broker.Delivered{
			Message: &segment.Message{
				Offset: queend.Offset(rnd.IntN(100)), Time: 1700000000_000000 + rnd.Int64N(2), ID: queend.ID{byte(rnd.IntN(256))},
				TxnID: []byte("t"), Payload: []byte(`{"a":1}`),
			},
			DeliveredFrom: &broker.DeliveredFrom{Queue: "q", Partition: strings.Repeat("p", int(part)), PartitionUUID: queend.ID{part}, Attempt: 1 + rnd.IntN(2)},
		}
		if rnd.IntN(3) == 0 {
			m.Headers = []byte(`{"h":"` + strings.Repeat("x", rnd.IntN(100)) + `"}`)
		}
		res.Messages = append(res.Messages, m)
	}
	whole := string(appendPop(nil, broker.Clock{}, &broker.PopRequest{Queue: "q"}, res))
	var each []string
	for i := range res.Messages {
		var first previousMessage
		each = append(each, string(first.appendDelivered(nil, &res.Messages[i], res)))
	}
	if want := `"messages":[` + strings.Join(each, ",") + `],`; !strings.Contains(whole, want) {
		t.Fatalf("got %s\nwant in it %s", whole, want)
	}
}
