package header

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestJobNameIsTheHeaderAsAWorkerReadsIt(t *testing.T) {
	for headers, want := range map[string]string{
		``:                                  "",
		`{"a":"b", "queen:job" : "mail"}`:   "mail",
		`{"queen\u003ajob":"caf\u00e9"}`:    "café",
		`{"queen:job":"a","queen:job":"b"}`: "b",
		`{"Queen:Job":"mail"}`:              "",
		`{"a":"\"queen:job\":\"mail\""}`:    "",
		`{"queen:job":7}`:                   "",
	} {
		assert.Equal(t, JobName([]byte(headers)), want, headers)
	}
}
