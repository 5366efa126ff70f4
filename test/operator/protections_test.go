package operator

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"queend/internal/cli/exit"
	"queend/test/harness"
)

func TestARestoredBrokerStillNeedsItsProtections(t *testing.T) {
	for name, on := range map[string]string{
		"JWT_ENABLED":               "JWT_SECRET=s",
		"QUEEN_TENANCY_HEADER":      "QUEEN_TENANCY_HEADER=1 QUEEN_KV_TRUSTED_PROXY=1",
		"QUEEN_ENCRYPTION_REQUIRED": "QUEEN_ENCRYPTION_REQUIRED=1 QUEEN_ENCRYPTION_KEY=" + strings.Repeat("ab", 32),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, b := &cluster{t: t}, harness.ForTest(t)
			serve := func() {
				t.Helper()
				c.must(b.Start())
				b.Stop()
			}
			use := func(settings string) { b.Env = strings.Fields(settings) }
			bucket := " QUEEN_OBJECT_RESTORE=if-empty QUEEN_BACKUP_INTERVAL_S=1 QUEEN_OBJECT_URL=file://" + t.TempDir()
			use(bucket)
			serve() // the base is older than the protection
			use(on + bucket)
			serve()

			c.must(os.RemoveAll(b.Data))
			use(bucket)
			c.must(b.Spawn())
			c.awaitRefusal(b, name+"=false")

			file := filepath.Join(t.TempDir(), "backup.tar")
			c.run(b, exit.OK, "no damage", "verify", b.Data)
			c.run(b, exit.OK, "", "backup", b.Data, file)
			copied := harness.ForTest(t, "QUEEN_OBJECT_URL=off")
			c.run(copied, exit.OK, "", "restore", file, copied.Data)
			c.must(copied.Spawn())
			c.awaitRefusal(copied, name+"=false")

			use(on + bucket)
			serve()
			use(name + "=false" + bucket)
			serve()
			use(bucket)
			serve()
		})
	}
}

func TestAClusterGetsAProtectionMemberByMemberAndThenKeepsIt(t *testing.T) {
	t.Parallel()
	c := &cluster{Cluster: harness.ClusterForTest(t), t: t}
	c.must(c.Start())
	for _, b := range c.Members {
		b.Stop()
		b.Env = slices.Concat(b.Env, []string{"QUEEN_KV_TRUSTED_PROXY=1", "QUEEN_TENANCY_HEADER=1"})
		c.must(b.Start())
		c.must(c.AwaitHealthy())
	}
	c.must(c.AwaitEqualDigests())

	b, err := c.Follower()
	c.must(err)
	b.Stop()
	b.Env = b.Env[:len(b.Env)-1]
	c.must(b.Spawn())
	c.awaitRefusal(b, "QUEEN_TENANCY_HEADER=false")
	b.Env = append(b.Env, "QUEEN_TENANCY_HEADER=false")
	c.must(b.Start())
	c.must(c.AwaitEqualDigests())
}
