package transport

import (
	"bytes"
	"testing"

	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"
)

// Members of different releases must agree on these bytes.
const twoAnswers = "\x00\x00\x00\x00" +
	"\x22\x00\x00\x00" + "\x03\x00\x00\x00503" + "\x02\x00\x00\x00{}" + "\x0c\x00\x00\x00X-Queen-Code" + "\x01\x00\x00\x00c"

func TestTheFormatOfAnswers(t *testing.T) {
	answers := make([]answer, 2)
	assert.NilError(t, parseAnswers(answers, []byte(twoAnswers)))
	var resp fasthttp.Response
	resp.Header.SetNoDefaultContentType(true)
	resp.Header.Add(CodeHeader, answers[1].copyTo(&resp))
	assert.Equal(t, string(AppendAnswer(AppendDeclined(nil), &resp)), twoAnswers)

	for n := range len(twoAnswers) {
		assert.ErrorIs(t, parseAnswers(answers, []byte(twoAnswers[:n])), errMalformed)
	}
	assert.ErrorIs(t, parseAnswers(answers[:1], []byte(twoAnswers)), errMalformed)
}

func TestTheFormatOfRequests(t *testing.T) {
	r := Forwarded{ID: []byte("i"), Head: []byte("hh")}
	assert.Equal(t, string(r.appendTo(nil)), "\x01\x00\x00\x00i"+"\x02\x00\x00\x00hh"+"\x00\x00\x00\x00")
}

func FuzzBundleFormat(f *testing.F) {
	f.Add([]byte(twoAnswers))
	f.Add([]byte("\xff\xff\xff\xffx"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var again []byte
		for r := range BundledRequests(b) {
			again = r.appendTo(again)
		}
		assert.Assert(t, bytes.HasPrefix(b, again))

		answers := make([]answer, 2)
		if parseAnswers(answers, b) == nil {
			assert.Equal(t, answers[0].status == 0, bytes.HasPrefix(b, AppendDeclined(nil)))
			answers[1].copyTo(new(fasthttp.Response))
		}
	})
}
