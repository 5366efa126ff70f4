package cli

import (
	"testing"

	"queend/internal/exit"
)

func TestAnImportKeepsTheTextAndMeaningOfAnAmbiguousCronExpression(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.run(exit.OK, `{"kind":"timer","queue":"q","key":"k","transactionId":"t","payload":1,`+
		`"deliverAt":"2020-01-01T17:09:00Z","cron":"0 9, 17 * * *"}`, "import")
	s.contains(s.do("export"), `"cron":"0 9, 17 * * *"`, "T17:09:00")
}
