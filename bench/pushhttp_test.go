package main

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestPushRequestIsWhatItShouldBe(t *testing.T) {
	h := &httpProducer{}
	h.prepare(loadQueue, 3)
	items := []slot{{5, 0}, {6, 3}, {7, 9}}
	for i, s := range items {
		putDecimal(h.request[h.partitions[i]:h.partitions[i]+partitionDigits], s.partition)
		h.ids.put(h.request[h.txns[i]:], s, 1)
		fillPayload(h.request[h.payloads[i]:], s, 42)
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
		s, at, err := readPayload(item.Payload)
		if item.Queue != loadQueue || item.Partition != partitionName(int(items[i].partition)) || s != items[i] || at != 42 || err != nil {
			t.Errorf("item %d: %+v, %v", i, item, err)
		}
	}
}
