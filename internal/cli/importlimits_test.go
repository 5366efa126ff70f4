package cli

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

// The lag of the group "slow" leaves the replayed message out, so it does not tell where that group is.
func TestAnExportKeepsTheCursorBeforeAMessageForAnotherGroup(t *testing.T) {
	t.Parallel()
	source, target := withBacklog(t), newTestBroker(t)
	source.do("pop q -group slow -mode all -n 1 -ack")
	source.do("group skip g q p -dead-letter -yes")
	source.do("dlq replay q -only-group")
	target.importLines(source.do("export"))
	assert.Equal(t, target.lines(target.do("pop q -group slow -n 1 -json"))[0]["transactionId"], "t-2")
}

func TestTheDeepestValueOfAKeySurvivesExportAndImport(t *testing.T) {
	t.Parallel()
	source, target := newTestBroker(t), newTestBroker(t)
	deep := strings.Repeat("[", 511) + strings.Repeat("]", 511)
	body := map[string]any{"value": json.RawMessage(deep), "ttlSeconds": 600}
	_, err := source.client().Call(t.Context(), http.MethodPut, "/api/v1/kv/app/a%2Fb", nil, body)
	assert.NilError(t, err)
	export := source.do("export")
	target.importLines(export)
	target.importLines(strings.Replace(export, "[]", "[1]", 1)) // an import replaces no key
	target.contains(target.do("export"), `"key":"a/b","value":`+deep+`,"expiresAt"`)
}
