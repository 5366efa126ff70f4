package cli

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"queend/internal/config"
	"queend/internal/exit"
)

// health asks a broker whether it is healthy. It is the health check of the
// image, which has no shell and no curl.
func health(args []string, c *console) int {
	f := newFlags(c, "health", "", "Asks a broker for /health. Without -url and QUEEND_URL it is the one that this\n"+
		"environment configures (PORT, QUEEN_BIND_ADDR, QUEEN_TLS_CERT). Exit code 1: it does not\n"+
		"answer, is starting, or cannot write.")
	url := f.String("url", "", "the broker")
	asJSON := f.Bool("json", false, "print the whole answer, as JSON")
	timeout := f.Duration("timeout", 5*time.Second, "time-out of the request")
	if code, ok := f.parse(args, 0, 0); !ok {
		return code
	}
	env, caller := config.NewEnvironment(c.environ), &http.Client{Timeout: *timeout}
	base := cmp.Or(config.CleanValue(*url), env.Get("QUEEND_URL"))
	if base == "" {
		// The certificate is for the broker's public name, not for this address.
		// Nothing secret is sent, and no proxy is used.
		base, caller.Transport = config.LocalURL(env), &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	}
	code, answer, err := askHealth(caller, base)
	if err != nil {
		f.note("%v", err)
		return exit.Failure
	}
	if *asJSON {
		printJSON(c.stdout, answer)
	} else {
		c.printf("%s\n", clean(fmt.Sprint(answer["status"])))
		for _, member := range []string{"encryptionError", "failing", "damaged"} {
			if text, err := jsonLine(answer[member]); err == nil && answer[member] != nil {
				f.note("%s: %s", member, text)
			}
		}
	}
	if disk, ok := answer["disk"].(map[string]any); ok && disk["full"] == true {
		f.note("pushes are refused with 507: the disk is too full (%v %% used); see QUEEN_DISK_HIGH_PCT", disk["usedPct"])
	}
	if code != http.StatusOK {
		return exit.Failure
	}
	return exit.OK
}

func askHealth(caller *http.Client, base string) (code int, answer map[string]any, err error) {
	resp, err := caller.Get(strings.TrimRight(base, "/") + "/health")
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&answer); err != nil || answer["status"] == nil {
		return 0, nil, fmt.Errorf("the answer (%s) is not that of a broker", resp.Status)
	}
	return resp.StatusCode, answer, nil
}
