package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// fillSpool leaves pushes in the spool of a release, after one that it has set aside. It returns the check for them.
func (n *node) fillSpool() (check func(*client)) {
	c, program := n.c, n.Program
	c.configure("plain", object{"dedupWindowSeconds": 0})
	c.configure("secrets", object{"encryptionEnabled": true, "dedupWindowSeconds": 0})
	c.setMaintenance(true)
	c.push("large", strings.Repeat("x", 20_000))
	n.end()
	n.Defaults = append(n.Defaults, "QUEEN_ENTRY_MAX_BYTES=10000")
	n.start(program)
	c.must("POST /api/v1/system/maintenance", object{"enabled": false}, nil)
	awaitSpool := func(c *client, pending int) {
		await(n.t, fmt.Sprint("the spool has ", pending, " pushes, and one set aside"), func() bool {
			var spool struct{ Pending, Failed int }
			c.must("GET /api/v1/status/buffers", nil, &spool)
			return spool.Pending == pending && spool.Failed == 1
		})
	}
	awaitSpool(c, 0)
	c.must("POST /api/v1/system/maintenance", object{"enabled": true}, nil)
	producers := []*producer{{c: c, queue: "plain", partition: "a"}, {c: c, queue: "secrets", partition: "a"}}
	for _, p := range producers {
		p.spooled = true
		_, err := p.step()
		assert.NilError(n.t, err)
	}
	return func(c *client) {
		awaitSpool(c, len(producers[0].pushed)+len(producers[1].pushed))
		c.must("POST /api/v1/system/maintenance", object{"enabled": false}, nil)
		awaitSpool(c, 0)
		for _, p := range producers {
			assert.DeepEqual(n.t, c.fetch(p.queue, p.partition), p.pushed)
		}
		var failed struct{ Records []struct{ Queue string } }
		c.must("GET /api/v1/system/spool/failed", nil, &failed)
		assert.Equal(n.t, fmt.Sprint(failed.Records), "[{large}]")
	}
}

func TestTheSpoolFilesOfAReleaseAreMigratedWhereverTheyCome(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*node) *client{
		"in place": func(n *node) *client {
			n.switchTo(current)
			n.switchTo(current)
			return n.c
		},
		"from FILE_BUFFER_DIR": func(n *node) *client {
			n.end()
			outer := filepath.Join(n.Dir, "buffers")
			assert.NilError(n.t, os.Rename(filepath.Join(n.Data, "spool"), outer))
			n.Defaults = append(n.Defaults, "FILE_BUFFER_DIR="+outer)
			n.start(current)
			return n.c
		},
		"from an archive": func(n *node) *client {
			stop(n.t, n.Broker)
			archive := filepath.Join(n.Dir, "backup.tar")
			run(n.t, n.Broker, 0, "", "backup", n.Data, archive)
			assert.NilError(n.t, os.RemoveAll(n.Data))
			n.Program, n.Defaults = current, []string{"FILE_BUFFER_DIR=" + n.t.TempDir()}
			run(n.t, n.Broker, 0, "", "restore", archive, n.Data)
			n.start(current)
			return n.c
		},
		"into a cluster": func(n *node) *client {
			n.end()
			c := &harness.Cluster{Secret: strings.Repeat("5a", 32)}
			n.t.Cleanup(func() { assert.NilError(n.t, c.Close()) })
			for _, data := range []string{n.Data, n.t.TempDir(), n.t.TempDir()} {
				member := harness.New(n.t.TempDir(), settings...)
				member.Data = data
				assert.NilError(n.t, c.Add(member))
			}
			assert.NilError(n.t, c.Start())
			return newClient(n.t, c.Members...)
		},
	} {
		for _, r := range []release{release1, release4} {
			t.Run(r.version+"/"+name, func(t *testing.T) {
				t.Parallel()
				n := &node{Broker: harness.ForTest(t, settings...), release: r, t: t}
				n.KeepPort, n.end = true, n.Kill
				n.start(r.program(t))
				n.c = newClient(t, n.Broker)
				check := n.fillSpool()
				check(change(n))
			})
		}
	}
}

func TestTheSpoolOfAReleaseIsDrainedWhole(t *testing.T) {
	forEachRelease(t, func(t *testing.T, n *node) {
		n.c.configure("secrets", object{"encryptionEnabled": true})
		n.c.setMaintenance(true)
		l := &load{t: t}
		for _, queue := range []string{"orders", "secrets"} {
			l.workers = append(l.workers, &producer{c: n.c, queue: queue, partition: "a", spooled: true})
		}
		l.during(func() { n.switchTo(current) })
		n.c.setMaintenance(false)
		l.check()
		n.switchTo(current)
		l.check()
	})
}
