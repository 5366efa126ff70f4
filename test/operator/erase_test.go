package operator

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"queend/client"
	"queend/test/harness"
	"queend/test/residue"
)

func secretOf(customer, kind string) string {
	return strings.Repeat("secret-of-"+customer+"-"+kind+".", 12)
}

// call sends a JSON body, and decodes the response into out unless that is nil.
func (c *cluster) call(b *harness.Broker, method, path, body string, out any) {
	c.t.Helper()
	var content any
	if body != "" {
		content = json.RawMessage(body)
	}
	route, rawQuery, _ := strings.Cut(path, "?")
	query, err := url.ParseQuery(rawQuery)
	c.must(err)
	answer, err := c.client(b).Call(c.t.Context(), method, "/api/v1/"+route, query, content)
	c.must(err)
	if out != nil {
		c.must(json.Unmarshal(answer, out))
	}
}

// addCustomer leaves each kind of data in the queue "shop". The last message is large enough to be offloaded.
func (c *cluster) addCustomer(b *harness.Broker, customer string) {
	post := func(route, format string, args ...any) {
		c.call(b, http.MethodPost, route, fmt.Sprintf(format, args...), nil)
	}
	push := func(kind, more string) {
		const body = `{"items":[{"queue":"shop","partition":%q,"transactionId":"j","payload":%q,"headers":{"h":%q}%s}]}`
		post("push", body, customer+"."+kind, secretOf(customer, kind), secretOf(customer, "header"), more)
	}
	acks := map[string]string{"done": `"completed","result"`, "dead": `"dlq","error"`, "retried": `"failed","error"`}
	for kind, ack := range acks {
		push(kind, "")
		var got struct{ PartitionID, LeaseID string }
		c.call(b, http.MethodGet, "pop/queue/shop/partition/"+customer+"."+kind, "", &got)
		job := fmt.Sprintf(`"transactionId":"j","partitionId":%q`, got.PartitionID)
		post("ack", `{%s,"leaseId":%q,"status":%s:%q}`, job, got.LeaseID, ack, secretOf(customer, "ack"))
		post("traces", `{%s,"data":{"t":%q}}`, job, secretOf(customer, "trace"))
	}
	push("delayed", `,"delayMs":3600000`)
	c.run(b, 0, "", "maintenance", "-push", "on")
	push("spooled", "")
	c.run(b, 1, "spool", "queue", "purge", "shop", "-erase", "-yes")
	c.run(b, 0, "", "maintenance", "-push", "off")
	noise := make([]byte, 700_000)
	for range 2 {
		rand.Read(noise)
		post("push", `{"items":[{"queue":"shop","partition":"%s.cold","payload":[%q,"%x"]}]}`,
			customer, secretOf(customer, "cold"), noise)
	}
	c.call(b, http.MethodGet, "pop/queue/shop/partition/"+customer+".cold?autoAck=true&batch=9", "", nil)
}

func (c *cluster) filesWith(dir, text string) []string {
	c.t.Helper()
	files, err := residue.Find(dir, text)
	c.must(err)
	return files
}

func (c *cluster) wantNoFileWith(dir, text string) {
	c.t.Helper()
	if files := c.filesWith(dir, text); len(files) > 0 {
		c.t.Fatalf("%q is still in %v", text, files)
	}
}

// exported returns the lines of an export that name a customer.
func (c *cluster) exported(b *harness.Broker, customer string) (lines string) {
	for line := range strings.Lines(c.run(b, 0, "", "export")) {
		if strings.Contains(line, "secret-of-"+customer+"-") {
			line, _, _ = strings.Cut(line, `,"last":`) // which counts the lines of the whole export
			lines += strings.TrimSuffix(line, "}\n")
		}
	}
	return lines
}

func (c *cluster) awaitOffloaded(b *harness.Broker, bytes int64) {
	c.await("the large messages are offloaded", func() bool {
		var status struct{ Offload struct{ ColdBytes int64 } }
		_, output, err := b.Command("bucket", "status", "-json") // it exits with 1 until there is a base
		c.must(err)
		c.must(json.Unmarshal([]byte(output), &status))
		return status.Offload.ColdBytes > bytes
	})
}

// keepPushing pushes to the queue of the customers until the result is called.
func (c *cluster) keepPushing(b *harness.Broker) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var pushing sync.WaitGroup
	caller := c.client(b)
	payload := strings.Repeat("x", 2000)
	body := json.RawMessage(`{"items":[{"queue":"shop","partition":"traffic","payload":"` + payload + `"}]}`)
	pushing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			_, _ = caller.Call(ctx, http.MethodPost, "/api/v1/push", nil, body) //nolint:errcheck // it is only a load
		}
	})
	return func() {
		cancel()
		pushing.Wait()
	}
}

func TestOS42_ACustomerIsErasedFromAClusterWithABucketWhileTrafficGoesOn(t *testing.T) {
	t.Parallel()
	bucket := t.TempDir()
	c := &cluster{t: t, Cluster: harness.ClusterForTest(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_SEAL_AGE_S=1")}
	c.must(c.Start())
	leader, away := c.find(c.Leader), c.find(c.Follower)
	c.run(leader, 0, "", "queue", "configure", "shop", "-create", "offloadAfterSeconds=1", "dedupWindowSeconds=1")
	for _, customer := range []string{"acme", "bolt", "cork"} {
		c.addCustomer(leader, customer)
	}
	c.awaitOffloaded(leader, 4_000_000)
	neighbour := c.exported(leader, "bolt") // which fills the cache
	defer c.keepPushing(leader)()

	const counts = `6 messages, 1 dead letter, 1 timer, 1 result and 3 traces from 5 partitions with the prefix "acme."`
	c.run(away, 2, "nothing was changed", "queue", "purge", "shop", "-prefix", "acme.", "-erase")
	c.run(away, 0, "would erase "+counts, "queue", "purge", "shop", "-prefix", "acme.", "-erase", "-dry-run")
	c.run(away, 0, "still hold the data until 2", "queue", "purge", "shop", "-prefix", "acme.", "-erase", "-yes")
	for _, m := range c.Members {
		c.wantNoFileWith(m.Dir, "secret-of-acme-")
	}
	c.run(leader, 0, "queue.erase", "audit", "-queue", "shop")
	backup, restored := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored")
	c.run(leader, 0, "", "backup", leader.URL, backup)
	c.run(leader, 0, "", "restore", backup, restored)
	c.wantNoFileWith(restored, "secret-of-acme-")
	if len(c.filesWith(filepath.Join(restored, "cold"), secretOf("bolt", "cold"))) == 0 {
		t.Fatal("the backup has no live object to search")
	}

	absent := fmt.Sprintf("member %s at %s cannot be reached", c.idOf(away), c.addressOf(away))
	away.Kill()
	c.run(leader, 1, absent, "queue", "purge", "shop", "-prefix", "cork.", "-erase", "-yes")
	c.wantNoFileWith(leader.Dir, "secret-of-cork-")
	c.must(away.Start())
	c.await("the files are erased", func() bool { return len(c.filesWith(away.Dir, "secret-of-cork-")) == 0 })
	c.run(leader, 0, "erased 0 messages", "queue", "purge", "shop", "-prefix", "cork.", "-erase", "-yes")
	if got := c.exported(leader, "bolt"); got != neighbour || !strings.Contains(got, secretOf("bolt", "ack")) {
		t.Fatalf("the neighbour had %d bytes of data, and has %d", len(neighbour), len(got))
	}
}

func TestOS40_APurgeByPrefixRefusesWhatCouldTakeTooMuch(t *testing.T) {
	t.Parallel()
	c, b := &cluster{t: t}, harness.ForTest(t)
	c.must(b.Start())
	for _, partition := range []string{"a.1", "a.2", "ab"} {
		c.run(b, 0, "", "push", "shop", "-partition", partition, "1")
	}
	for want, flags := range map[string][]string{
		"empty": {"-prefix", "", "-erase"}, "with -partition": {"-prefix", "a", "-partition", "ab"},
		"with -before": {"-erase", "-before", "1h"}, "with -prefix": {"-prefix", "a", "-timers"},
	} {
		c.run(b, 2, want, append([]string{"queue", "purge", "shop", "-yes"}, flags...)...)
	}
	for code, flag := range map[int]string{0: "-dry-run", 2: "-yes=false"} {
		c.run(b, code, "deletes quarantine/* and replaced-*", "queue", "purge", "shop", "-erase", flag)
	}
	for _, unclear := range []client.QueueErase{{Queue: "shop"}, {Queue: "shop", Prefix: "a.", All: true}} {
		if _, err := c.client(b).EraseQueue(t.Context(), unclear); err == nil {
			t.Fatalf("%+v is not refused", unclear)
		}
	}
	c.run(b, 1, "shpo", "queue", "purge", "shpo", "-erase", "-yes")
	c.run(b, 0, `removed 2 messages from 2 partitions with the prefix "a."`,
		"queue", "purge", "shop", "-prefix", "a.", "-yes")
	c.run(b, 0, `erased 1 message`, "queue", "purge", "shop", "-partition", "ab", "-erase", "-yes")
}

func TestOS41_AClusterWithTheObjectsOfABackupFileErasesThemOnceItHasABucket(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a cluster twice")
	}
	t.Parallel()
	c := &cluster{t: t, Cluster: harness.ClusterForTest(t)}
	source := harness.ForTest(t, "QUEEN_OBJECT_URL=file://"+t.TempDir(), "QUEEN_SEAL_AGE_S=1")
	c.must(source.Start())
	c.run(source, 0, "", "queue", "configure", "shop", "-create", "dedupWindowSeconds=1")
	c.addCustomer(source, "acme")
	c.addCustomer(source, "bolt")
	// One pass must offload both, because an object with only erased messages is simply deleted.
	source.Stop() // this flushes them
	time.Sleep(time.Second)
	c.must(source.Start())
	c.run(source, 0, "", "queue", "configure", "shop", "offloadAfterSeconds=1")
	c.awaitOffloaded(source, 2_700_000)
	file := filepath.Join(t.TempDir(), "backup.tar")
	c.run(source, 0, "", "backup", source.URL, file)
	for i, b := range c.Members {
		c.must(os.RemoveAll(b.Data))
		if i == 0 {
			c.run(b, 0, "", "restore", file, b.Data)
			c.run(b, 0, "", "cluster", "init", "-advertise", c.Peers[0])
		} else {
			c.run(b, 0, "", "cluster", "join", "-advertise", c.Peers[i], "-peer", c.Peers[0])
		}
	}
	c.must(c.Start())
	caller := c.client(c.Members[0])
	begun, err := caller.EraseQueue(t.Context(), client.QueueErase{Queue: "shop", Prefix: "acme."})
	c.must(err)
	awaitStatus := func(what string, holds func(client.ErasureStatus) bool) {
		c.await(what, func() bool {
			status, err := caller.ErasureStatus(t.Context(), "shop", begun.Erasure)
			return err == nil && holds(status)
		})
	}
	awaitStatus("it asks for a bucket", func(s client.ErasureStatus) bool {
		return strings.Contains(s.Doing, "set QUEEN_OBJECT_URL")
	})
	c.Kill()
	bucket := "QUEEN_OBJECT_URL=file://" + t.TempDir()
	for _, b := range c.Members {
		b.Env = append(b.Env, bucket)
	}
	c.must(c.Start())
	caller = c.client(c.Members[0])
	awaitStatus("it is done", func(s client.ErasureStatus) bool { return s.Done })
	for _, m := range c.Members {
		c.wantNoFileWith(m.Dir, "secret-of-acme-")
	}
	if !strings.Contains(c.exported(c.Members[0], "bolt"), secretOf("bolt", "cold")) {
		t.Fatal("the neighbour has lost its offloaded messages")
	}
}
