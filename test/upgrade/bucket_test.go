package upgrade

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// bucketNode is a node with a bucket, and a queue that offloads into it.
type bucketNode struct {
	*node
	dir     string // of the bucket
	archive producer
}

type bucketStatus struct {
	Reaches, BaseAt time.Time
	Offload         struct{ ColdBytes int }
}

func (n *bucketNode) status() (s bucketStatus) {
	n.t.Helper()
	n.c.must("GET /api/v1/system/bucket", nil, &s)
	return s
}

// offload pushes enough for a pass (OS18), and waits until the bucket has taken it over from the disk.
func (n *bucketNode) offload() {
	n.t.Helper()
	const messages, size = 100, 16 << 10
	var items []object
	want := n.status().Offload.ColdBytes + messages*size
	for range messages {
		noise := make([]byte, size) // which cannot be compressed
		rand.Read(noise)
		r := record{fmt.Sprint(len(n.archive.pushed)), base64.StdEncoding.EncodeToString(noise)}
		n.archive.pushed = append(n.archive.pushed, r)
		items = append(items, object{"queue": "archive", "transactionId": r.TransactionID, "payload": r.Payload})
	}
	n.c.must("POST /api/v1/push", object{"items": items}, nil)
	await(n.t, "the messages are offloaded", func() bool { return n.status().Offload.ColdBytes >= want })
}

// lose kills the broker and deletes its directory, once the bucket has all that was acknowledged.
func (n *bucketNode) lose() {
	n.t.Helper()
	now := time.Now()
	await(n.t, "the backup reaches the present", func() bool { return n.status().Reaches.After(now) })
	n.Kill()
	assert.NilError(n.t, os.RemoveAll(n.Data))
}

func (n *bucketNode) restore(flags ...string) {
	n.t.Helper()
	n.lose()
	n.Program = current
	run(n.t, n.Broker, 0, "", append([]string{"restore", "file://" + n.dir, n.Data}, flags...)...)
	n.start(current)
	run(n.t, n.Broker, 0, "", "maintenance", "-release")
}

func (n *bucketNode) restoreIfEmpty() {
	n.t.Helper()
	n.lose()
	n.Defaults = []string{"QUEEN_OBJECT_RESTORE=if-empty"}
	n.start(current)
}

// renewBase causes a base that names offloaded messages, which otherwise takes a day (OS12).
func (n *bucketNode) renewBase() {
	n.t.Helper()
	stop(n.t, n.Broker)
	manifests, err := filepath.Glob(filepath.Join(n.dir, "*", "base"))
	assert.NilError(n.t, err)
	assert.Equal(n.t, len(manifests), 1)
	assert.NilError(n.t, os.RemoveAll(manifests[0]))
	now := time.Now()
	n.start(n.Program)
	await(n.t, "there is a new base", func() bool { return n.status().BaseAt.After(now) })
}

func TestABucketOfAReleaseIsContinuedAndRestoredAgain(t *testing.T) {
	t.Parallel()
	for _, r := range []release{release3, release4} {
		t.Run(r.version, func(t *testing.T) { continueBucket(t, r) })
	}
}

func continueBucket(t *testing.T, r release) {
	t.Parallel()
	restore := func(n *bucketNode) { n.restore() }
	takeOver := func(n *bucketNode) { n.restore("-take-over") }
	for name, changes := range map[string][2]func(*bucketNode){
		"restore":   {restore, takeOver},
		"take-over": {takeOver, restore},
		"if-empty":  {(*bucketNode).restoreIfEmpty, (*bucketNode).restoreIfEmpty},
		"in place":  {func(n *bucketNode) { n.switchTo(current) }, restore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := &bucketNode{node: &node{release: r, t: t}, dir: t.TempDir()}
			bucket := []string{"QUEEN_OBJECT_URL=file://" + n.dir, "QUEEN_BACKUP_INTERVAL_S=1", "QUEEN_SEAL_AGE_S=1"}
			n.Broker = harness.ForTest(t, slices.Concat(settings, bucket)...)
			n.KeepPort, n.end = true, n.Kill
			n.start(r.program(t))
			n.c = newClient(t, n.Broker)
			n.c.configure("archive", object{"offloadAfterSeconds": 1, "dedupWindowSeconds": 1})
			n.archive = producer{c: n.c, queue: "archive", partition: "Default"}
			l := newLoad(n.c, r)
			checkBase := storeSamples(n.c, "base", r)
			l.during(n.offload)
			n.renewBase()

			for i, change := range changes {
				checkLog := storeSamples(n.c, fmt.Sprint("log", i), r)
				l.during(n.offload)
				offloaded := n.status().Offload
				change(n)
				assert.Equal(t, n.status().Offload, offloaded)
				checkLog()
				l.check()
				n.archive.check()
			}
			checkBase()
			stop(t, n.Broker)
			run(t, n.Broker, 0, "", "verify", "-cold", n.Data)
		})
	}
}
