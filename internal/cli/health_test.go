package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestHealthFindsTheBrokerOfItsEnvironment(t *testing.T) {
	for _, c := range []struct {
		status, code int
		body         string
		tls          bool
	}{
		{200, exit.OK, `{"status":"healthy"}`, false}, {200, exit.OK, `{"status":"degraded"}`, true},
		{503, exit.Failure, `{"status":"unhealthy"}`, false}, {200, exit.Failure, `<html>`, false},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, c.body, c.status) }))
		var environ []string
		if c.tls {
			server.StartTLS()
			environ = []string{"QUEEN_TLS_CERT=cert.pem", "QUEEN_BIND_ADDR=::"}
		} else {
			server.Start()
		}
		u, err := url.Parse(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		code, out, said := start(t, append(environ, "PORT="+u.Port()+"\r"), "health", "-json")
		if code != c.code || strings.TrimSpace(out) != c.body && said == "" {
			t.Errorf("%+v: exit %d, %q, %q", c, code, out, said)
		}
		server.Close()
	}
}

func TestHealthSaysThatTheDiskGateRefusesPushes(t *testing.T) {
	for _, full := range []bool{true, false} {
		body := fmt.Sprintf(`{"status":"healthy","disk":{"usedPct":97.25,"full":%t}}`, full)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusOK) }))
		code, out, said := start(t, nil, "health", "-url", server.URL)
		if code != exit.OK || out != "healthy\n" || strings.Contains(said, "pushes are refused") != full || strings.Contains(said, "97") != full {
			t.Errorf("%s: exit %d, %q, %q", body, code, out, said)
		}
		server.Close()
	}
}

func TestHealthNamesTheMembersThatAreDeadOrSick(t *testing.T) {
	const raft = `"raft":{"storageReady":true,"spare":0,"problems":[{"nodeId":281474976710655,"raftAddr":"b:1","problem":"it cannot be reached"}]}}`
	for _, c := range []struct {
		status, code  int
		word, printed string
	}{{200, exit.OK, "healthy", "degraded\n"}, {503, exit.Failure, "settling", "settling\n"}} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); got != "Bearer a.b.c" {
				t.Errorf("the request has the token %q", got)
			}
			http.Error(w, `{"status":"`+c.word+`",`+raft, c.status)
		}))
		code, out, said := start(t, []string{"QUEEND_TOKEN=a.b.c"}, "health", "-url", server.URL)
		if code != c.code || out != c.printed || !strings.Contains(said, "0 more may fail") ||
			!strings.Contains(said, "member 281474976710655 at b:1: it cannot be reached") {
			t.Errorf("%+v: exit %d, %q, %q", c, code, out, said)
		}
		server.Close()
	}
}

func TestHealthAsksWithoutATokenThatItCannotUse(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "" {
			t.Errorf("the request has the token %q", got)
		}
		fmt.Fprint(w, `{"status":"healthy"}`)
	}))
	defer server.Close()
	code, out, said := start(t, []string{"QUEEND_TOKEN_FILE=" + t.TempDir() + "/missing"}, "health", "-url", server.URL)
	if code != exit.OK || out != "healthy\n" || !strings.Contains(said, "asking without a token: QUEEND_TOKEN_FILE") {
		t.Errorf("exit %d, %q, %q", code, out, said)
	}
}
