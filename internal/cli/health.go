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

	"github.com/urfave/cli/v3"

	"queend/internal/config"
	"queend/internal/exit"
)

// healthCommand is also the health check of the container image, which has no shell
// and no curl.
func healthCommand(c *console) *cli.Command {
	cmd := c.newCommand("health", "", "check whether a broker is healthy",
		`Requests /health. Without -url and QUEEND_URL it calls the broker that PORT,
QUEEN_BIND_ADDR and QUEEN_TLS_CERT describe. Exits with 1 if the broker does not
respond, is still starting, or cannot write.`)
	url, asJSON, timeout := "", false, 5*time.Second
	cmd.stringFlag(&url, "url", "`URL` of the broker")
	cmd.boolFlag(&asJSON, "json", "print the whole response as JSON")
	cmd.durationFlag(&timeout, "timeout", "timeout of the request")
	return cmd.action(0, 0, func() int {
		env, caller := config.NewEnvironment(c.environ), &http.Client{Timeout: timeout}
		base := cmp.Or(config.CleanValue(url), env.Get("QUEEND_URL"))
		if base == "" {
			// The certificate is for the broker's public name, not for this address.
			// Nothing secret is sent, and no proxy is used.
			base, caller.Transport = config.LocalURL(env), &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
		}
		code, reply, err := getHealth(caller, base)
		if err != nil {
			cmd.note("%v", err)
			return exit.Failure
		}
		if asJSON {
			printJSON(c.stdout, reply)
		} else {
			c.printf("%s\n", escape(fmt.Sprint(reply["status"])))
			for _, member := range []string{"encryptionError", "failing", "damaged"} {
				if text, err := jsonLine(reply[member]); err == nil && reply[member] != nil {
					cmd.note("%s: %s", member, text)
				}
			}
		}
		if disk, ok := reply["disk"].(map[string]any); ok && disk["full"] == true {
			cmd.note("pushes are refused with 507: the disk is too full (%v %% used); see QUEEN_DISK_HIGH_PCT", disk["usedPct"])
		}
		if code != http.StatusOK {
			return exit.Failure
		}
		return exit.OK
	})
}

func getHealth(caller *http.Client, base string) (code int, reply map[string]any, err error) {
	resp, err := caller.Get(strings.TrimRight(base, "/") + "/health")
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&reply); err != nil || reply["status"] == nil {
		return 0, nil, fmt.Errorf("the answer (%s) is not that of a broker", resp.Status)
	}
	return resp.StatusCode, reply, nil
}
