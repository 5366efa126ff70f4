package conformance

import (
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/test/harness"
)

func TestS2_ADebugArchiveHoldsNoPayloadOrSecret(t *testing.T) {
	remote := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(remote.Close)
	key := hex.EncodeToString([]byte(strings.Repeat("canary..", 4)))
	_, e := ownWithFailingBucket(t,
		"JWT_ENABLED=true", "JWT_SECRET="+jwtSecret, "JWT_ALGORITHM=auto", "QUEEN_ENCRYPTION_KEY="+key,
		"JWT_JWKS_URL=http://canary:canary@"+remote.Listener.Addr().String()+"/keys?key=canary",
		"QUEEN_OBJECT_URL=s3://bucket/prefix", "QUEEN_OBJECT_ENDPOINT="+remote.URL,
		"AWS_ACCESS_KEY_ID=canary1", "AWS_SECRET_ACCESS_KEY=canary2", "AWS_SESSION_TOKEN=canary3",
		"UNRELATED=canary", "QUEEN_MISSPELLED=canary")
	e.get("/internal/debug").want(http.StatusUnauthorized)
	e.with("Authorization", "Bearer "+token(`{"role":"read-write"}`)).get("/internal/debug").want(http.StatusForbidden)
	admin := token(`{"role":"admin","sub":"canary"}`)
	e = e.with("Authorization", "Bearer "+admin)
	e.get("/internal/debug?seconds=61").want(http.StatusBadRequest)
	const push = `{"items":[{"queue":"q","partition":"canary","transactionId":"canary","payload":"canary"}]}`
	e.post("/api/v1/push", push).want(http.StatusCreated)

	files := harness.DebugFiles(t, string(e.get("/internal/debug?seconds=1").want(http.StatusOK).body))
	parts := map[string]string{
		"cpu.pprof": "nanoseconds", "heap.pprof": "inuse_space", "goroutines.txt": `{"job":"merge"}`,
		"metrics-before.txt": "queend_lock_wait_seconds_count", "metrics.txt": "queend_lock_wait_seconds_count",
		"settings.json": "JWT_JWKS_URL", "info.json": "version",
	}
	assert.Equal(t, len(files), len(parts))
	for name, part := range parts {
		assert.Assert(t, cmp.Contains(files[name], part), name)
		for _, secret := range []string{"canary", key, jwtSecret, admin} {
			assert.Assert(t, !strings.Contains(files[name], secret), "%s has %s", name, secret)
		}
	}
	const collector = `queend_job_worked_seconds_total{operation="gc"} `
	assert.Assert(t, cmp.Contains(files["metrics.txt"], collector))
	assert.Assert(t, !strings.Contains(files["metrics.txt"], collector+"0\n"), "the start includes a collection")
	assert.Assert(t, !strings.Contains(files["goroutines.txt"], "(0x"), "the stacks show arguments")
}

func TestS9_AFollowerGivesItsOwnDebugArchiveAndTimesItsJobs(t *testing.T) {
	record(t)
	cluster := harness.ClusterForTest(t)
	assert.NilError(t, cluster.Start())
	follower, err := cluster.Follower()
	assert.NilError(t, err)
	e := newEnv(t, follower.URL)
	e.post("/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`).want(http.StatusCreated)
	var files map[string]string
	e.eventually("the follower has applied a record", func() bool {
		files = harness.DebugFiles(t, string(e.get("/internal/debug").want(http.StatusOK).body))
		return !strings.Contains(files["metrics.txt"], `locked_seconds_total{operation="replica"} 0`+"\n")
	})
	assert.Assert(t, cmp.Contains(files["info.json"], `"member"`))
	assert.Assert(t, cmp.Contains(files["metrics.txt"], "_raft_is_leader 0\n"))
	for _, job := range []string{"replica", "raft_write", "raft_tick"} {
		series := `queend_job_worked_seconds_total{operation="` + job + `"} `
		assert.Assert(t, cmp.Contains(files["metrics.txt"], series))
		assert.Assert(t, !strings.Contains(files["metrics.txt"], series+"0\n"), job)
	}
}
