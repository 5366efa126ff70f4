package cli

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func (s *testBroker) importLines(lines ...string) (output string) {
	c, screen := onScreen(0, "QUEEND_URL="+s.url)
	c.Stdin = strings.NewReader(strings.Join(lines, "\n"))
	assert.Equal(s.T, run(c, []string{"import"}), exit.OK, screen)
	return screen.String()
}

func TestAnImportWrapsPayloadsThatAreTooDeep(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	deep := strings.Repeat("[", 600) + strings.Repeat("]", 600)
	encoded := base64.StdEncoding.EncodeToString([]byte(deep))
	const head = `{"queue":"q","partition":"p","transactionId":"t",`
	due := `"deliverAt":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `",`
	s.contains(s.importLines(
		head+`"kind":"message","offset":0,"payload":`+deep+`}`,
		head+`"kind":"deadLetter","id":"01a2b3d0-e4cf-79ce-80d7-f26affa2fe89","group":"__timer__","payload":`+deep+`}`,
		head+due+`"kind":"timer","key":"a","payload":`+deep+`}`,
		head+due+`"kind":"timer","key":"b","payloadBase64":"`+encoded+`"}`,
	), "line 1: the payload has more than 509 levels")
	assert.Equal(t, strings.Count(s.do("export"), `{"_raw_b64":"`+encoded+`"}`), 4)
}

// A delay would end some microseconds after the instant.
func TestAnInstantStaysAnInstantThroughScheduleExportAndImport(t *testing.T) {
	t.Parallel()
	source, target := newTestBroker(t), newTestBroker(t)
	at := time.Now().Add(time.Hour).UTC().Format("2006-01-02T15:04:05")
	source.do("timer schedule q k 1 -at " + at + "Z")
	target.importLines(source.do("export"))
	target.contains(target.do("export"), `"deliverAt":"`+at+`.000000Z"`)
}
