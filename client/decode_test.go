package client

import (
	"encoding/json"
	"reflect"
	"testing"
)

const (
	usualPop = `{"success":true,"queue":"q","partition":"p","partitionId":"pid","leaseId":"l","consumerGroup":"g",` +
		`"messages":[{"id":"i","transactionId":"t\u00e9","traceId":null,"data":{"n":[1]},"producerSub":"ann",` +
		`"createdAt":"c","queue":"q","partitionId":"pid","partition":"p","offset":7,"leaseId":"l",` +
		`"consumerGroup":"g","deliveryAttempt":2,"headers":{"a":"b"}},{"id":"j","data":null,"priority":3},` +
		`{"data": [1, 2]}],"partitionsClaimed":1,"maxRunSeconds":5,"filtered":true}`
	usualAcks = `[{"index":1,"transactionId":"t","success":true,"error":null,"leaseReleased":true,"dlq":true,` +
		`"noop":true},{"index":2,"success":false,"error":"no"},{"conflated":4}]`
)

func TestUsualResponsesAreDecodedDirectly(t *testing.T) {
	if !decodeUsual([]byte(usualPop), new(Claimed)) || !decodeUsual([]byte(usualAcks), new([]Acked)) {
		t.Error("a usual response is left to encoding/json")
	}
}

func FuzzDecodingDirectlyGivesTheResultOfEncodingJSON(f *testing.F) {
	for _, body := range []string{
		usualPop, usualAcks, usualPop + "x", "[]", "null", `{"messages":[],"paused":true}`, `{"messages":null}`,
		`{"messages":[{"offset":"1"}]}`, `{"messages":[{"id":"\ud800","data":null}]}`, `[{"index":1.5}]`,
		`{"messages":[{"id":"a"}],"paused":1}`, `{"Messages":[{"id":"a"}],"messages":[{"queue":"q"}]}`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		compareDecoding[Claimed](t, body)
		compareDecoding[[]Acked](t, body)
	})
}

func compareDecoding[T any](t *testing.T, body []byte) {
	var got, want T
	if decodeUsual(body, &got) {
		if err := json.Unmarshal(body, &want); err != nil {
			t.Fatalf("%s is accepted: %v", body, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s gives\n%+v, want\n%+v", body, got, want)
	}
}

// The decoder passes over some members, which is right only while no field stands for them.
func TestNoFieldOfAPopIsPassedOver(t *testing.T) {
	var want, got Claimed
	const body = `{"success":true,"queue":"q","partition":"p","partitionId":"pid","leaseId":"l","consumerGroup":"g",` +
		`"partitionsClaimed":1,"messages":[{"traceId":"t","producerSub":"ann"}]}`
	if err := json.Unmarshal([]byte(body), &want); err != nil || !decodeUsual([]byte(body), &got) {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
