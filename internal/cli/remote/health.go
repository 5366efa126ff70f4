package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
)

// HealthCommand is also the health check of the container image, which has no shell
// and no curl.
func HealthCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "health", "", "check whether a broker is healthy",
		`Requests /health. Without -url and QUEEND_URL it calls the broker that PORT,
QUEEN_BIND_ADDR and QUEEN_TLS_CERT describe. Exits with 1 if the broker does not
respond, is still starting, or cannot write. A member of a cluster also names
every member that is dead or sick. It then counts as degraded, and the exit code
stays 0 as long as its own disk is fit and a write through it could commit.`)
	url, asJSON, timeout := "", false, 5*time.Second
	cmd.StringFlag(&url, "url", "`URL` of the broker")
	cmd.BoolFlag(&asJSON, "json", "print the whole response as JSON")
	cmd.DurationFlag(&timeout, "timeout", "timeout of the request")
	return cmd.Action(0, 0, func() int {
		env, caller := config.NewEnvironment(c.Environ), &http.Client{Timeout: timeout}
		base := cmp.Or(config.CleanValue(url), env.Get("QUEEND_URL"))
		token := "" // with tokens on, only a caller with one is told the members' problems
		if base != "" {
			var err error
			if token, err = Token(c, ""); err != nil {
				cmd.Note("asking without a token: %v", err)
			}
		} else {
			// The certificate is for the broker's public name, not for this address.
			// Nothing secret is sent, and no proxy is used.
			base, caller.Transport = config.LocalURL(env), &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
		}
		health, err := GetHealth(c, caller, base, token)
		if err != nil {
			cmd.Note("%v", err)
			return exit.Failure
		}
		reply := health.Report
		status, problems := fmt.Sprint(reply["status"]), memberProblems(reply)
		if status == "healthy" && len(problems) > 0 {
			status = "degraded"
		}
		if asJSON {
			command.PrintJSON(c.Stdout, reply)
		} else {
			c.Printf("%s\n", command.Escape(status))
			if reason, ok := cmp.Or(reply["reason"], reply["progress"]).(string); ok {
				cmd.Note("%s", reason)
			}
			if reply["held"] == true {
				cmd.Note("retention and timers are held after a restore, until queend maintenance -release")
			}
			for _, member := range []string{"encryptionError", "failing", "damaged", "lost"} {
				if text, err := command.JSONLine(reply[member]); err == nil && reply[member] != nil {
					cmd.Note("%s: %s", member, text)
				}
			}
		}
		for _, problem := range problems {
			cmd.Note("%s", problem)
		}
		if disk, ok := reply["disk"].(map[string]any); ok && disk["full"] == true {
			effect := "pushes are refused with 507"
			if reply["raft"] != nil {
				effect = "this member has no room for messages"
			}
			cmd.Note("%s: the disk is too full (%v %% used); see QUEEN_DISK_HIGH_PCT", effect, disk["usedPct"])
		}
		if memory, ok := reply["memory"].(map[string]any); ok && memory["warning"] != nil {
			cmd.Note("%v", memory["warning"])
		}
		if !health.OK {
			return exit.Failure
		}
		return exit.OK
	})
}

// memberProblems returns a line for each member that a response of /health calls dead or sick, and
// one for what that means.
func memberProblems(reply map[string]any) (lines []string) {
	var health struct {
		Raft struct {
			Spare        int
			StorageReady bool
			Problems     []client.ClusterMember
		}
	}
	text, err := json.Marshal(reply)
	if err != nil || json.Unmarshal(text, &health) != nil || len(health.Raft.Problems) == 0 {
		return nil
	}
	for _, m := range health.Raft.Problems {
		name := fmt.Sprint("member ", m.ID)
		if m.Address != "" {
			name += " at " + m.Address
		}
		lines = append(lines, name+": "+m.Problem)
	}
	if !health.Raft.StorageReady && health.Raft.Spare < 0 && len(lines) == 1 { // a member that joins knows only itself
		return lines
	}
	return append(lines, "the cluster: "+describeSpare(health.Raft.Spare))
}

// GetHealth requests /health of the broker at the URL base.
func GetHealth(c *command.Console, caller *http.Client, base, token string) (client.Health, error) {
	api, err := OpenClient(c, base, token, caller)
	if err != nil {
		return client.Health{}, err
	}
	return api.Health(context.Background())
}
