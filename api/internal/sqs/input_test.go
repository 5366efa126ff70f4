package sqs

import (
	"errors"
	"net/url"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"

	"gotest.tools/v3/assert"
)

func TestBothProtocolsDecodeToTheSameInput(t *testing.T) {
	const entry = "&DeleteMessageBatchRequestEntry.1."
	var fromJSON, fromForm input
	assert.NilError(t, fromJSON.readJSON([]byte(`{"QueueUrl":"a b","WaitTimeSeconds":5,"NextToken":null,"Unknown":[{}],"MessageBody":"",
		"Attributes":{"a":"1","b":""},"Tags":[],"tags":{"k":"é"},"AttributeNames":["All"],"TagKeys":[],
		"Entries":[{"Id":"i","MessageSystemAttributes":{"n":{"DataType":"Binary","BinaryValue":"AA=="}}}]}`)))
	assert.NilError(t, fromForm.readForm([]byte("QueueUrl=a+b&WaitTimeSeconds=5&Unknown.1=x&MessageBody=&"+
		"Attribute.2.Value=&Attribute.2.Name=b&Attribute.1.Name=a&Attribute.1.Value=1&Tag.Key=k&Tag.Value=%C3%A9&AttributeName=All&TagKey="+
		entry+"Id=i"+entry+"MessageSystemAttribute.1.Name=n"+entry+"MessageSystemAttribute.1.Value.DataType=Binary"+
		entry+"MessageSystemAttribute.1.Value.BinaryValue=AA%3D%3D")))
	assert.Assert(t, reflect.DeepEqual(fromJSON, fromForm), "%q\n%q", fromJSON, fromForm)
	assert.Assert(t, fromJSON.body != nil && fromJSON.nextToken == nil)
	assert.Equal(t, string(fromJSON.entries[0].system[0].binary), "AA==")
}

func TestDecodingNeedsLittleMemory(t *testing.T) {
	for body, want := range map[string]string{
		"Attribute.999999999.Name=a":                               "at most 100",
		"Attribute.99999999999999999999.Name=a":                    "at most 100",
		"Attribute.0.Name=a":                                       "numbered from 1",
		"SendMessageBatchRequestEntry.101.Id=a":                    "TooManyEntriesInBatchRequest",
		`{"Entries":[` + strings.Repeat("{},", 1_000_000) + `{}]}`: "TooManyEntriesInBatchRequest",
		`{"TagKeys":[` + strings.Repeat("1,", 1_000_000) + `1]}`:   "at most 100",
		strings.Repeat("&", maxRequestBytes+1):                     "too large",
		"{" + strings.Repeat(" ", maxRequestBytes) + "}":           "too large",
	} {
		var in input
		read, raw := in.readForm, []byte(body)
		if body[0] == '{' {
			read = in.readJSON
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := read(raw)
		runtime.ReadMemStats(&after)
		assert.ErrorContains(t, err, want)
		assert.Assert(t, after.TotalAlloc-before.TotalAlloc < 1<<20, "%.40s", body)
	}
}

func TestHalfASurrogatePairIsNoCharacter(t *testing.T) {
	for text, allowed := range map[string]bool{
		`\ud83d\ude00\ufffd`: true, `\\ud83d\ufffd`: true, `\ud83d`: false, `\ude00\ud83d`: false, `\ud83d\n`: false, `\ud83d\ud83d\ude00`: false,
	} {
		var in input
		assert.NilError(t, in.readJSON([]byte(`{"MessageBody":"`+text+`"}`)))
		assert.Equal(t, isAllowed(in.body), allowed, text)
	}
}

// checkDecoded checks what holds for any input: an error is a fault, and the entries can be examined.
func checkDecoded(t *testing.T, in *input, err error) {
	assert.Assert(t, err == nil || errors.As(err, new(*fault)), err)
	assert.Assert(t, len(in.entries) <= maxListed)
	for _, e := range append(in.entries, in.entry) {
		assert.Assert(t, len(e.messageAttributes) <= maxListed)
		_, err := e.message()
		assert.Assert(t, err == nil || errors.As(err, new(*fault)), err)
	}
}

func FuzzForm(f *testing.F) {
	f.Add("Action=SendMessage&MessageBody=a+%0D&MessageAttribute.1.Name=a&MessageAttribute.1.Value.DataType=Number")
	f.Add("SendMessageBatchRequestEntry.3.MessageAttribute.100.Name=%zz&Tag..=&Attribute.-1")
	f.Fuzz(func(t *testing.T, form string) {
		var in input
		err := in.readForm([]byte(form))
		checkDecoded(t, &in, err)
		if values, unreadable := url.ParseQuery(form); err == nil && unreadable == nil {
			bodies := values["MessageBody"]
			assert.Equal(t, in.body != nil, bodies != nil)
			assert.Assert(t, bodies == nil || string(in.body) == bodies[len(bodies)-1])
		}
	})
}

func FuzzJSON(f *testing.F) {
	f.Add(`{"MessageBody":"\ud83d\ufffd","MessageAttributes":{"a":{"DataType":"Binary","BinaryValue":"AA=="}}}`)
	f.Add(`{"Entries":[null,{"Id":1}],"Tags":[],"TagKeys":[true]}`)
	f.Fuzz(func(t *testing.T, body string) {
		var in input
		err := in.readJSON([]byte(body))
		checkDecoded(t, &in, err)
		assert.Assert(t, err != nil || utf8.ValidString(body))
	})
}
