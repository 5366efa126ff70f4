package main

import (
	"log"
	"os"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/client/clienttest"
	"queend/test/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Run(1, func() int {
		program, err := harness.Binary()
		if err == nil {
			err = os.Setenv("QUEEND_BINARY", program)
		}
		if err != nil {
			log.Fatal(err)
		}
		return m.Run()
	}))
}

func TestADelayedWelcome(t *testing.T) {
	b := clienttest.Start(t)
	item := welcome.Item(Mail{To: "bo"})
	item.DeliverAt = time.Now().Add(24 * time.Hour)
	ref, err := b.Enqueue(t.Context(), item)
	assert.NilError(t, err)

	b.Advance(25 * time.Hour)
	b.Drain(work, client.Subscription{Queue: "emails"})

	job, err := b.Job(t.Context(), ref)
	assert.NilError(t, err)
	assert.Equal(t, job.State, client.JobCompleted)
}
