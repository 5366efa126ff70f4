package cluster

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

// failNext pops a message and fails it with an error text.
func failNext(t *testing.T, b *broker.Broker) (partition string) {
	got := pop(t, b)
	m := got.Messages[0]
	results, err := b.Consumer.Ack(t.Context(), state.DefaultTenant, "", []consume.AckItem{{
		TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: got.LeaseID.String(),
		Signal: consume.Failed, Error: "declined", DelayMS: -1,
	}})
	assert.Assert(t, err == nil && results[0].Success, err)
	return m.Partition
}

// skipNext skips a message into the dead letters, and returns the last error that it has there.
func skipNext(t *testing.T, b *broker.Broker, partition string) string {
	_, err := b.Admin.Skip(t.Context(), admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: partition, DeadLetter: true})
	assert.NilError(t, err)
	page, err := b.DeadLetters.DeadLetters(t.Context(),
		deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Limit: 1})
	assert.NilError(t, err)
	return page.Letters[0].LastError
}

func TestALastErrorOutlivesItsLeader(t *testing.T) {
	c := startCluster(t, nil)
	leader, b := c.leader()
	push(t, b, 0, 1)
	partition := failNext(t, b)
	leader.stop()
	_, b = c.leader()
	assert.Equal(t, skipNext(t, b, partition), "declined")
}
