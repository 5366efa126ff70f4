package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func TestAnImportKeepsTheTextAndMeaningOfAnAmbiguousCronExpression(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	c, screen := onScreen(0, "QUEEND_URL="+s.url) // s.run allows no warning
	c.Stdin = strings.NewReader(`{"kind":"timer","queue":"q","key":"k","transactionId":"t","payload":1,` +
		`"deliverAt":"2020-01-01T17:09:00Z","cron":"0 9, 17 * * *"}`)
	assert.Equal(t, run(c, []string{"import"}), exit.OK, screen)
	s.contains(screen.String(), `the broker warns: cron "0 9, 17 * * *" can be read in two ways`)
	s.contains(s.do("export"), `"cron":"0 9, 17 * * *"`, "T17:09:00")
}
