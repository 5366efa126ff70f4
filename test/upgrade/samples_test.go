package upgrade

import (
	"fmt"
	"slices"

	"gotest.tools/v3/assert"
)

// A sample stores something under a new name. It returns a check, which may run once, that the
// broker continues from there.
type sample func(c *client, name string) (check func())

var (
	samples      = []sample{options, cursors, lease, retries, deadLetter, duplicates, encrypted}
	keyedSamples = []sample{laterOptions, pausedGroup, expiringKey, heldLock, pendingTimers}
)

// storeSamples stores all samples that a release has the features for.
func storeSamples(c *client, prefix string, r release) (check func()) {
	all := slices.Clone(samples)
	if r.format >= keyedFormat {
		all = append(all, keyedSamples...)
	}
	if r.format >= spreadFormat {
		all = append(all, spreadQueue)
	}
	var checks []func()
	for i, store := range all {
		checks = append(checks, store(c, fmt.Sprint(prefix, "-", i)))
	}
	return func() {
		for _, check := range checks {
			check()
		}
	}
}

func options(c *client, queue string) func() {
	return configured(c, queue, object{
		"namespace": "shop", "task": "bill", "leaseTime": 77.0, "retryLimit": 9.0, "deadLetterQueue": false,
		"delayedProcessing": 5.0, "windowBuffer": 6.0, "minPopWaitTime": 7.0, "dedupWindowSeconds": 7200.0,
		"retentionEnabled": true, "retentionSeconds": 86400.0, "completedRetentionSeconds": 43200.0,
		"redeliveryDelayMs": 250.0, "redeliveryDelayMaxMs": 4000.0, "maxDeliveries": 12.0, "requireLease": true,
	})
}

func laterOptions(c *client, queue string) func() {
	return configured(c, queue, object{
		"retryScope": "message", "maxMessages": 1000.0, "maxBytes": 1e6, "overflow": "dropOldest",
		"deadLetterRetentionSeconds": 86400.0,
	})
}

func configured(c *client, queue string, want object) func() {
	c.configure(queue, want)
	return func() {
		var got struct{ Options object }
		c.must("GET /api/v1/resources/queues/"+queue, nil, &got)
		for name, value := range want {
			assert.Equal(c.t, got.Options[name], value, "option %s of %s", name, queue)
		}
	}
}

func cursors(c *client, queue string) func() {
	c.push(queue, "a", "b", "c")
	c.complete(c.pop(queue, "batch=1", "a")[0])
	c.complete(c.pop(queue, "batch=2&consumerGroup=ahead", "a", "b")[1])
	c.pop(queue, "consumerGroup=late&subscriptionMode=new")
	c.push(queue, "d")
	return func() {
		c.pop(queue, "", "b", "c", "d")
		c.pop(queue, "consumerGroup=ahead", "c", "d")
		c.pop(queue, "consumerGroup=late", "d")
		c.pop(queue, "consumerGroup=fresh", "a", "b", "c", "d")
	}
}

func lease(c *client, queue string) func() {
	c.push(queue, "a", "b", "c")
	held := c.pop(queue, "batch=2", "a", "b")
	c.complete(held[0])
	return func() {
		c.pop(queue, "")
		c.complete(held[1])
		c.pop(queue, "", "c")
	}
}

func retries(c *client, queue string) func() {
	c.configure(queue, object{"retryLimit": 2})
	c.push(queue, "a")
	attempt := func(number int) (dead bool) {
		m := c.pop(queue, "", "a")[0]
		assert.Equal(c.t, m.DeliveryAttempt, number)
		return c.fail(m, "busy")
	}
	assert.Assert(c.t, !attempt(1))
	return func() {
		assert.Assert(c.t, !attempt(2))
		assert.Assert(c.t, attempt(3))
	}
}

func deadLetter(c *client, queue string) func() {
	c.configure(queue, object{"retryLimit": 0})
	c.push(queue, "a")
	assert.Assert(c.t, c.fail(c.pop(queue, "consumerGroup=g", "a")[0], "broken"))
	return func() {
		var list struct {
			Messages []struct{ ID, TransactionID, Data, ConsumerGroup, ErrorMessage string }
		}
		c.must("GET /api/v1/dlq?queue="+queue, nil, &list)
		assert.Equal(c.t, len(list.Messages), 1)
		got := list.Messages[0]
		fields := []string{got.TransactionID, got.Data, got.ConsumerGroup, got.ErrorMessage}
		assert.DeepEqual(c.t, fields, []string{"a", "a", "g", "broken"})
		c.pop(queue, "consumerGroup=g")
		c.must("POST /api/v1/dlq/"+got.ID+"/replay", nil, nil)
		assert.Equal(c.t, c.fetch(queue, "Default")[1].Payload, "a")
	}
}

// duplicates has ids of each kind that the broker looks up in its own way.
func duplicates(c *client, queue string) func() {
	ids := []string{"a", "9c5b94b1-35ad-49bb-b118-8e8fc24abf80", "01a2b3d0-e4cf-79ce-80d7-f26affa2fe89"}
	first := c.push(queue, ids...)
	return func() {
		for i, again := range c.push(queue, ids...) {
			assert.Equal(c.t, again.Status, "duplicate", ids[i])
			assert.Equal(c.t, again.MessageID, first[i].MessageID)
		}
		for i, m := range c.pop(queue, "", ids...) {
			assert.Equal(c.t, m.ID, first[i].MessageID)
		}
	}
}

func encrypted(c *client, queue string) func() {
	check := configured(c, queue, object{"encryptionEnabled": true})
	pushed := c.push(queue, "a")
	return func() {
		check()
		m := c.pop(queue, "", "a")[0]
		var stored struct {
			ID          string
			IsEncrypted bool
		}
		c.must("GET /api/v1/messages/"+m.PartitionID+"/a", nil, &stored)
		assert.Assert(c.t, stored.IsEncrypted && stored.ID == pushed[0].MessageID, "%+v", stored)
	}
}

// spreadQueue has more jobs than partitions, of which one is completed and one is running.
func spreadQueue(c *client, queue string) func() {
	err := c.try("POST /api/v1/configure", object{"queue": queue, "options": object{"spreadPartitions": 3}}, nil)
	if err != nil { // the current program leads
		assert.ErrorContains(c.t, err, "no longer exists")
		c.configure(queue, object{"delivery": "parallel"})
	}
	ids := []string{"a", "b", "c", "d", "e", "f", "g"}
	first := c.push(queue, ids...)
	var delivered []string
	next := func() []message {
		var got batch
		c.must("GET /api/v1/pop/queue/"+queue+"?leaseSeconds=3600&batch=1", nil, &got)
		for _, m := range got.Messages {
			assert.Equal(c.t, m.Data, m.TransactionID)
			delivered = append(delivered, m.TransactionID)
		}
		return got.Messages
	}
	c.complete(next()[0])
	running := next()
	return func() {
		for i, again := range c.push(queue, ids...) {
			assert.Assert(c.t, again.Status == "duplicate" && again.MessageID == first[i].MessageID, "%+v", again)
		}
		for held := running; len(held) > 0; held = next() {
			c.complete(held[0])
		}
		assert.DeepEqual(c.t, slices.Sorted(slices.Values(delivered)), ids)
	}
}

func pausedGroup(c *client, queue string) func() {
	group := "POST /api/v1/consumer-groups/g/queues/" + queue
	c.push(queue, "a", "b")
	c.complete(c.pop(queue, "consumerGroup=g&batch=1&worker=w", "a")[0])
	c.must(group+"/pause", nil, nil)
	return func() {
		c.pop(queue, "consumerGroup=g")
		c.must(group+"/resume", nil, nil)
		c.pop(queue, "consumerGroup=g", "b")
	}
}

func expiringKey(c *client, key string) func() {
	get := object{"op": "get", "ns": "samples", "key": key}
	put := c.mustOperate("kv", object{"op": "put", "ns": "samples", "key": key, "value": "v", "ttlSeconds": 3600})
	want := outcome{Found: true, Value: "v", Version: put.Version, ExpiresAt: c.mustOperate("kv", get).ExpiresAt}
	return func() { assert.Equal(c.t, c.mustOperate("kv", get), want) }
}

func heldLock(c *client, name string) func() {
	held := c.mustOperate("locks", acquire(name, "first"))
	return func() {
		assert.Assert(c.t, !c.mustOperate("locks", acquire(name, "second")).Acquired)
		assert.Assert(c.t, c.mustOperate("locks", object{"op": "release", "name": name, "token": held.Token}).Released)
		assert.Assert(c.t, c.mustOperate("locks", acquire(name, "second")).Token > held.Token)
	}
}

func pendingTimers(c *client, queue string) func() {
	const hour = 3600_000
	recurring := schedule(queue, "recurring", 0)
	delete(recurring, "delayMs")
	recurring["cron"], recurring["timeZone"] = "0 9 29 2 *", "Europe/Rome"
	due := map[string]string{
		"once":      c.mustOperate("timers", schedule(queue, "once", hour)).DeliverAt,
		"recurring": c.mustOperate("timers", recurring).DeliverAt,
	}
	c.mustOperate("timers", schedule(queue, "cancelled", hour))
	c.must("DELETE /api/v1/timers/"+queue+"/cancelled", nil, nil)
	return func() {
		for _, key := range []string{"once", "recurring", "cancelled"} {
			var got struct {
				Found     bool
				DeliverAt string
				Payload   []byte
			}
			c.must("GET /api/v1/timers/"+queue+"/"+key, nil, &got)
			assert.Equal(c.t, got.Found, key != "cancelled", key)
			assert.Equal(c.t, got.DeliverAt, due[key], key)
			assert.Assert(c.t, !got.Found || string(got.Payload) == `"`+key+`"`, "timer %s has %q", key, got.Payload)
		}
	}
}
