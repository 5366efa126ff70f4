package client

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"gotest.tools/v3/assert"
)

func TestAnErrorShowsTheNamesOfItsPathAsTheyWereGiven(t *testing.T) {
	const route = `GET /api/v1/jobs/"größe a/b"/"50%\n"/".."/plain: `
	for status, want := range map[int]string{
		http.StatusForbidden: route + "Forbidden (403)",
		http.StatusOK:        route + "the answer is not what was expected",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Queen-Code", "forbidden")
			w.WriteHeader(status)
			_, err := w.Write([]byte(`{"queue":"q"}`))
			assert.Check(t, err)
		}))
		t.Cleanup(server.Close)
		c, err := Open(Config{URLs: []string{server.URL}})
		assert.NilError(t, err)
		path := api("jobs", "größe a/b", "50%\n", "..", "plain")
		assert.ErrorContains(t, c.Get(t.Context(), path, url.Values{"group": {"g"}}, new(int)), want)
	}
}
