package peers

import (
	"bytes"
	"encoding/json"
	"testing"

	"queend/bench/internal/load"
)

func TestPushRequestIsWhatItShouldBe(t *testing.T) {
	h := &HTTPProducer{form: formOf(load.Shape{})}
	h.prepare(Queue, load.PayloadText, 3)
	items := []load.Slot{{Partition: 5, Seq: 0}, {Partition: 6, Seq: 3}, {Partition: 7, Seq: 9}}
	for i, s := range items {
		load.PutDecimal(h.request[h.partitions[i]:h.partitions[i]+load.PartitionDigits], s.Partition)
		h.ids.Put(h.request[h.txns[i]:], s, 1)
		load.FillPayload(h.request[h.payloads[i]:][:h.size], s, 42)
	}
	_, text, _ := bytes.Cut(h.request, []byte("\r\n\r\n"))
	var body struct {
		Items []struct {
			Queue, Partition, TransactionID string
			Payload                         json.RawMessage
		}
	}
	if err := json.Unmarshal(text, &body); err != nil {
		t.Fatal(err)
	}
	for i, item := range body.Items {
		s, at, err := load.NewPayloadReader(load.Shape{}).Read(item.Payload)
		if item.Queue != Queue || item.Partition != load.PartitionName(int(items[i].Partition)) || s != items[i] || at != 42 || err != nil {
			t.Errorf("item %d: %+v, %v", i, item, err)
		}
	}
}
