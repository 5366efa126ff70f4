package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"queend/test/harness"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// loseAMember stands for the disk failure that the last example of cluster.md responds to.
const loseAMember = `
until [ "$(queend cluster status -url http://127.0.0.1:6632 | grep -c ' follower ')" = 2 ]; do sleep 0.2; done
queend push -url http://127.0.0.1:6633 orders '"survives"'
kill -9 %3; wait %3 || true
rm -r d3
`

// checkTheReplacement waits until the cluster is whole again, and then needs the new member's vote.
const checkTheReplacement = `
PORT=6634 queend -data d3 &
until queend cluster status -url http://127.0.0.1:6634 | grep -q '3 voters, 1 more may fail'; do sleep 0.2; done
kill -9 %1
until queend peek -url http://127.0.0.1:6634 orders; do sleep 0.2; done
`

func TestTheCommandsOfTheClusterPageSetUpAClusterAndReplaceAMember(t *testing.T) {
	t.Parallel()
	needTools(t, "bash", "openssl")
	script := "set -e; trap 'kill -9 $(jobs -p) || true; wait' EXIT\n"
	for _, block := range shellBlock.FindAllStringSubmatch(read(t, "cluster/cluster.md"), -1) {
		if strings.Contains(block[1], "cluster replace") {
			block[1] = loseAMember + block[1] + checkTheReplacement
		}
		script += block[1]
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "--norc", "-c", withFreePorts(t, script))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that the trap runs
	cmd.Dir = t.TempDir()
	linkProgram(t, cmd.Dir)
	cmd.Env = []string{"PATH=" + filepath.Join(cmd.Dir, "bin") + ":" + os.Getenv("PATH"), "QUEEN_BIND_ADDR=127.0.0.1", "LOG_LEVEL=warn", noRaceDelay}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), `"survives"`) {
		t.Errorf("%v\n%s", err, out)
	}
}

// withFreePorts replaces the ports of the examples by ones that are unused.
func withFreePorts(t *testing.T, script string) string {
	var pairs []string
	for _, port := range []string{"6632", "6633", "6634", "7401", "7402", "7403"} {
		pairs = append(pairs, port, harness.Port(t))
	}
	return strings.NewReplacer(pairs...).Replace(script)
}
