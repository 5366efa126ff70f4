package client

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

const (
	usualPop = `{"success":true,"queue":"q","partition":"p","partitionId":"pid","leaseId":"l","consumerGroup":"g",` +
		`"messages":[{"id":"i","transactionId":"t\u00e9","traceId":null,"data":{"n":[1]},"producerSub":"ann",` +
		`"createdAt":"c","queue":"q","partitionId":"pid","partition":"p","offset":7,"leaseId":"l",` +
		`"consumerGroup":"g","deliveryAttempt":2,"headers":{"a":"b"}},{"id":"j","data":null,"priority":3},` +
		`{"data": [1, 2]}],"partitionsClaimed":1,"maxRunSeconds":5,"filtered":true}`
	usualAcks = `[{"index":1,"transactionId":"t","success":true,"error":null,"leaseReleased":true,"dlq":true,` +
		`"noop":true},{"index":2,"success":false,"error":"no"},{"conflated":4}]`
	usualPush = `[{"index":0,"message_id":"m","transaction_id":"t","queueName":"q","status":"queued","offset":0},` +
		`{"index":1,"queueName":"q","status":"scheduled","offset":null,"timerKey":"k","deliverAt":"d"}]`
	usualJob = `{"id":"a","state":"failed","attempts":9007199254740993,"result":1e400,"history":[{"attempt":1}],` +
		`"message":{"transactionId":"a","offset":3},"groups":[{"group":"g"},{"group":"h"}]}`
	usualJobs = `{"jobs":[` + usualJob + `,` + usualJob + `],"next":"n","counts":{"failed":2},"countsPartial":true}`
)

func TestUsualResponsesAreDecodedDirectly(t *testing.T) {
	for body, out := range map[string]any{
		usualPop: new(Claimed), usualAcks: new([]Acked), usualPush: new([]Pushed), usualJob: new(Job),
		usualJobs: new(JobPage),
	} {
		if !decodeUsual([]byte(body), out) {
			t.Errorf("a usual %T is left to encoding/json", out)
		}
	}
}

func TestShapesHaveOnlyFieldsThatTheyCanDescribe(t *testing.T) {
	var check func(reflect.Type)
	check = func(of reflect.Type) {
		switch shapeOf(of).kind {
		case reflect.Pointer, reflect.Slice:
			check(of.Elem())
		case reflect.Struct:
			for f := range of.Fields() {
				_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
				if f.Anonymous || !slices.Contains([]string{"", "omitempty", "omitzero"}, options) {
					t.Errorf("%v.%s is embedded, or has an unknown option", of, f.Name)
				}
				check(f.Type)
			}
		}
	}
	for pointer := range shapes {
		check(pointer)
	}
}

func TestDecodedMessagesDoNotPointIntoTheResponse(t *testing.T) {
	var got, want Claimed
	body := []byte(usualPop)
	assert.NilError(t, json.Unmarshal(body, &want))
	assert.Assert(t, decodeUsual(body, &got))
	clear(body)
	assert.DeepEqual(t, got.Messages, want.Messages)
}

func FuzzDecodingDirectlyGivesTheResultOfEncodingJSON(f *testing.F) {
	for _, body := range []string{
		usualPop, usualAcks, usualPush, usualJob, usualJobs, `{"success":true,"cancelled":true}`,
		usualPop + "x", "[]", "null", `{"messages":[],"paused":true}`, `{"messages":null}`,
		`{"messages":[{"offset":"1"}]}`, `{"messages":[{"id":"\ud800","data":null}]}`, `[{"index":1.5}]`,
		`{"messages":[{"id":"a"}],"paused":1}`, `{"Messages":[{"id":"a"}],"messages":[{"queue":"q"}]}`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for pointer := range shapes {
			if of := pointer.Elem(); of != reflect.TypeFor[pushBody]() && of != reflect.TypeFor[ackBody]() {
				compareDecoding(t, body, reflect.New(of).Interface(), reflect.New(of).Interface())
			}
		}
	})
}

func compareDecoding(t *testing.T, body []byte, got, want any) {
	if decodeUsual(body, got) {
		if err := json.Unmarshal(body, want); err != nil {
			t.Fatalf("%s is accepted: %v", body, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s gives\n%+v, want\n%+v", body, got, want)
	}
}
