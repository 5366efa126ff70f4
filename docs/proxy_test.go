package docs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"queend/test/harness"
)

// These tenants are in the map of packaging/nginx.conf.
const (
	tenantOnA      = "aaaaaaaa-0000-4000-8000-000000000001"
	otherTenantOnA = "aaaaaaaa-0000-4000-8000-000000000002"
	tenantOnB      = "bbbbbbbb-0000-4000-8000-000000000001"
)

// nginx has the URLs of the two servers of packaging/nginx.conf.
type nginx struct{ prefixed, tenants string }

var addressDirective = regexp.MustCompile(`(?m)^ *(server|listen) +([^ {;]+)`)

// startNginx runs packaging/nginx.conf with the given members of its two clusters. It changes only the
// addresses and the places of nginx's own files.
func startNginx(t *testing.T, a, b [3]string) nginx {
	t.Helper()
	addresses := map[string]string{"8080": "127.0.0.1:" + harness.Port(t), "8081": "127.0.0.1:" + harness.Port(t)}
	for i := range a {
		addresses[fmt.Sprintf("a%d.example.com:6632", i+1)] = a[i]
		addresses[fmt.Sprintf("b%d.example.com:6632", i+1)] = b[i]
	}
	conf := addressDirective.ReplaceAllStringFunc(read(t, "../packaging/nginx.conf"), func(directive string) string {
		m := addressDirective.FindStringSubmatch(directive)
		if addresses[m[2]] == "" {
			t.Fatalf("the test has no loopback address for %s", m[2])
		}
		return m[1] + " " + addresses[m[2]]
	})
	files := "access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "scgi", "uwsgi"} {
		files += kind + "_temp_path " + kind + ";\n"
	}
	dir := t.TempDir()
	path := filepath.Join(dir, "nginx.conf")
	conf = strings.Replace(conf, "\nhttp {\n", "\nhttp {\n"+files, 1)
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "nginx", "-p", dir, "-c", path, "-e", "stderr",
		"-g", "daemon off; master_process off; pid nginx.pid; error_log stderr;")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) //nolint:errcheck // the end of the test's context has killed it
	for _, port := range []string{"8080", "8081"} {
		await(t, "nginx to listen", func() bool {
			conn, err := net.Dial("tcp", addresses[port])
			return err == nil && conn.Close() == nil
		})
	}
	return nginx{prefixed: "http://" + addresses["8080"] + "/queend", tenants: "http://" + addresses["8081"]}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	harness.Await(t, runTime, 10*time.Millisecond, what, done)
}

// send makes a POST if there is a body, and otherwise a GET. It returns the status and the body of the
// response as one text. headers are pairs of a name and a value.
func send(ctx context.Context, url, body string, headers ...string) (string, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := (&http.Client{Timeout: runTime}).Do(req)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, text), errors.Join(err, resp.Body.Close())
}

// expect sends a request, and fails unless the response has the status and contains the text.
func expect(t *testing.T, status int, text, url, body string, headers ...string) {
	t.Helper()
	got, err := send(t.Context(), url, body, headers...)
	if err != nil || !strings.HasPrefix(got, fmt.Sprint(status)) || !strings.Contains(got, text) {
		t.Fatalf("%.100s: got %.300s, %v; want %d with %s", url, got, err, status, text)
	}
}

func pushTo(queue, payload string) string {
	return fmt.Sprintf(`{"items":[{"queue":%q,"payload":%q}]}`, queue, payload)
}

func TestNginxOutwaitsEveryLongPoll(t *testing.T) {
	t.Parallel()
	const diskWait = 65 * time.Second // the most that the broker adds to the wait of a poll
	directive := regexp.MustCompile(`proxy_read_timeout (\w+);`).FindStringSubmatch(read(t, "../packaging/nginx.conf"))
	timeout, err := time.ParseDuration(directive[1])
	if err != nil {
		t.Fatal(err)
	}
	waits := regexp.MustCompile(`(?m)^\| .timeout. .*milliseconds, up to ([\d,]+)`).FindAllStringSubmatch(read(t, "reference/api.md"), -1)
	if len(waits) < 2 {
		t.Fatalf("found %q in the API reference, want the waits of durable and of ephemeral pops", waits)
	}
	for _, wait := range waits {
		ms, err := strconv.Atoi(strings.ReplaceAll(wait[1], ",", ""))
		if err != nil {
			t.Fatal(err)
		}
		if longest := time.Duration(ms)*time.Millisecond + diskWait; timeout <= longest {
			t.Errorf("nginx gives up after %v, but a pop can take %v", timeout, longest)
		}
	}
}

func TestNginxInFrontOfTwoClusters(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx")
	tenancy := []string{"QUEEN_TENANCY_HEADER=true", "QUEEN_KV_TRUSTED_PROXY=true"}
	a := harness.ClusterForTest(t, tenancy...)
	if err := a.Start(); err != nil {
		t.Fatal(err)
	}
	b := startBroker(t, tenancy) // One broker stands for all members of the second cluster.
	n := startNginx(t,
		[3]string{a.Members[0].Addr, a.Members[1].Addr, a.Members[2].Addr}, [3]string{b.Addr, b.Addr, b.Addr})
	api := n.prefixed + "/api/v1"

	t.Run("names keep their escapes", func(t *testing.T) {
		expect(t, 201, "queued", api+"/push", pushTo("eu/orders 100%", "x"))
		expect(t, 200, `"queue":"eu/orders 100%"`, api+"/pop/queue/eu%2Forders%20100%25?autoAck=true", "")
	})
	t.Run("the console works, and other sites stay out", func(t *testing.T) {
		expect(t, 200, "<html", n.prefixed, "")
		expect(t, 201, "queued", api+"/push", pushTo("q", "x"), "Origin", strings.TrimSuffix(n.prefixed, "/queend"))
		rebound := []string{"Host", "rebound.example", "Origin", "http://rebound.example"}
		expect(t, 403, "foreign_host", api+"/push", pushTo("q", "x"), rebound...)
	})
	t.Run("requests exceed the default sizes of nginx", func(t *testing.T) {
		expect(t, 201, "queued", api+"/push", pushTo("large", strings.Repeat("x", 2<<20)))
		expect(t, 200, "traces", api+"/traces/by-name/"+strings.Repeat("x", 12<<10), "")
	})
	t.Run("a long poll ends when its client leaves", func(t *testing.T) { checkAbandonedPoll(t, api) })
	t.Run("each tenant reaches its cluster", func(t *testing.T) { checkTenants(t, n, a.Members[0].URL, b.URL) })
	t.Run("calls are multiplexed", func(t *testing.T) { checkMultiplexing(t, n, b.URL) })
	t.Run("pushes avoid a dead member", func(t *testing.T) {
		follower, err := a.Follower()
		if err != nil {
			t.Fatal(err)
		}
		follower.Kill()
		for offset := range 6 {
			expect(t, 201, fmt.Sprintf(`"offset":%d`, offset), api+"/push", pushTo("failover", "x"))
		}
	})
}

func awaitPolls(t *testing.T, api, queue, count string) {
	t.Helper()
	await(t, count+" long polls", func() bool {
		got, err := send(t.Context(), api+"/workers?queue="+queue, "")
		return err == nil && strings.Contains(got, `"waiting":`+count)
	})
}

func checkAbandonedPoll(t *testing.T, api string) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	ended := make(chan error, 1)
	go func() {
		_, err := send(ctx, api+"/pop/queue/polled?wait=true&timeout=60000&autoAck=true", "")
		ended <- err
	}()
	awaitPolls(t, api, "polled", "1")
	leave()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("the poll ended before its client left: %v", err)
	}
	awaitPolls(t, api, "polled", "0")
	expect(t, 201, "queued", api+"/push", pushTo("polled", "kept"))
	expect(t, 200, "kept", api+"/pop/queue/polled", "")
}

func checkTenants(t *testing.T, n nginx, clusterA, clusterB string) {
	const header, queue = "x-queen-tenant", "/api/v1/resources/queues/eu%2Fbills"
	for tenant, cluster := range map[string]struct{ own, other string }{
		tenantOnA: {clusterA, clusterB},
		tenantOnB: {clusterB, clusterA},
	} {
		expect(t, 201, "queued", n.tenants+"/api/v1/push", pushTo("eu/bills", "x"), header, tenant)
		expect(t, 200, "eu/bills", n.tenants+queue, "", header, tenant)
		expect(t, 200, "eu/bills", cluster.own+queue, "", header, tenant)
		expect(t, 404, "Queue not found", cluster.other+queue, "", header, tenant)
	}
	expect(t, 404, "Queue not found", n.tenants+queue, "", header, otherTenantOnA)
	expect(t, 403, "nginx", n.tenants+queue, "")
	expect(t, 403, "nginx", n.tenants+queue, "", header, "cccccccc-0000-4000-8000-000000000001")
	for _, path := range []string{
		"/api/v1/system/settings", "/api/v1/%73ystem/settings",
		"/api/v1/raft/members", "/api/v1/status/buffers", "/api/v1/analytics/system-metrics",
	} {
		expect(t, 403, "concerns all tenants", n.tenants+path, "", header, tenantOnA)
	}
}

func TestNginxRepeatsAPopButNoPushAfterALostResponse(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx")
	var received atomic.Int64
	dying := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		received.Add(1)
		panic(http.ErrAbortHandler)
	}))
	defer dying.Close()
	member := dying.Listener.Addr().String()
	members := [3]string{member, member, member}
	n := startNginx(t, members, members)

	expect(t, 502, "nginx", n.prefixed+"/api/v1/push", pushTo("q", "x"))
	if count := received.Swap(0); count != 1 {
		t.Errorf("the push was sent %d times", count)
	}
	for _, url := range []string{n.prefixed, n.tenants} {
		expect(t, 502, "nginx", url+"/api/v1/pop/queue/q?batch=1&autoAck=true", "", "x-queen-tenant", tenantOnB)
		if count := received.Swap(0); count != 1 {
			t.Errorf("the pop without a lease was sent %d times", count)
		}
	}
	expect(t, 502, "nginx", n.tenants+"/api/v1/pop/queue/q", "", "x-queen-tenant", tenantOnB)
	if count := received.Load(); count != 3 {
		t.Errorf("the pop was sent %d times", count)
	}
}

// A rolling restart makes every member fail within the ten seconds for which nginx avoids one.
func TestNginxStillServesAfterEveryMemberHasFailed(t *testing.T) {
	t.Parallel()
	needTools(t, "nginx")
	var recovered atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !recovered.Load() {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, "served")
	}))
	defer server.Close()
	member := server.Listener.Addr().String()
	members := [3]string{member, member, member}
	n := startNginx(t, members, members)

	for url, tenant := range map[string]string{n.prefixed: tenantOnA, n.tenants: tenantOnB} {
		recovered.Store(false)
		for range 2 * len(members) {
			expect(t, 502, "nginx", url+"/api/v1/push", pushTo("q", "x"), "x-queen-tenant", tenant)
		}
		recovered.Store(true)
		expect(t, 200, "served", url+"/api/v1/push", pushTo("q", "x"), "x-queen-tenant", tenant)
	}
}
