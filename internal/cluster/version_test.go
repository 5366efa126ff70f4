package cluster

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/disk/datadir"
	"queend/internal/disk/member"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// A later data format must not be written before the operator has raised the version, so it needs a
// new one (CL25).
func TestANewDataFormatNeedsANewClusterVersion(t *testing.T) {
	assert.Equal(t, member.MaxFormat(1), 2)
	assert.Equal(t, member.MaxFormat(2), state.FormatKeyed)
	assert.Equal(t, member.MaxFormat(3), state.FormatSteady)
	assert.Equal(t, member.MaxFormat(4), state.FormatJobs)
	assert.Equal(t, member.MaxFormat(5), state.FormatOffsets)
	assert.Equal(t, member.MaxFormat(MaxVersion), datadir.FormatVersion)
}

// formatSink keeps only the FORMAT file of a backup.
type formatSink struct{ text []byte }

func (*formatSink) Begin(broker.Moment) error { return nil }

func (s *formatSink) Add(name string, _ int64, r io.Reader) (err error) {
	if name == "FORMAT" {
		s.text, err = io.ReadAll(r)
	}
	return err
}

// backupFormat takes a snapshot of a member's broker, which writes a checkpoint too.
func (m *testMember) backupFormat() string {
	var replica *broker.Replica
	eventually(m.t, "the broker is loaded", func() bool {
		m.core.do(func() {
			if m.core.tenure != nil {
				replica = m.core.tenure.replica
			}
		})
		return replica != nil
	})
	var sink formatSink
	assert.NilError(m.t, replica.Snapshot(m.t.Context(), &sink))
	return string(sink.text)
}

// nackTwice reports whether the repetition of a nack succeeds, which needs an event of format 4.
func nackTwice(t *testing.T, b *broker.Broker) (repeated bool) {
	got := pop(t, b)
	m := got.Messages[0]
	items := []broker.AckItem{{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: got.LeaseID.String(), Signal: broker.Retry, DelayMS: -1}}
	first, err := b.Ack(t.Context(), state.DefaultTenant, "", items)
	assert.Assert(t, err == nil && first[0].Success, err)
	again, err := b.Ack(t.Context(), state.DefaultTenant, "", items)
	assert.NilError(t, err)
	return again[0].Success
}

func TestFormat4WaitsForTheUpgradeAndForARecordThatNeedsIt(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		for _, m := range c {
			m.config.Broker.APIDefaults = 2
		}
		_, _, err := initAt(c[0].config.Broker, c[0].address, 1)
		assert.NilError(t, err)
	})
	assertFormat := func(want string) {
		t.Helper()
		c.awaitEqualDigests()
		for _, m := range c {
			assert.Equal(t, m.backupFormat(), want)
		}
	}
	leader, b := c.leader()
	push(t, b, 0, 1)
	assert.Assert(t, !nackTwice(t, b))
	setPosition := func(metadata string) error {
		riders := broker.Riders{Positions: []broker.Position{{Queue: "q", Group: "g", Metadata: metadata}}}
		out, _, err := b.TransactionWith(t.Context(), state.DefaultTenant, nil, nil, nil, riders)
		assert.Equal(t, out.Success, err == nil)
		return err
	}
	assert.NilError(t, setPosition(""))
	var refusal *broker.Refusal
	assert.Assert(t, errors.As(setPosition("m"), &refusal) && refusal.Code == broker.CodeClusterVersion)
	assert.ErrorContains(t, refusal, "queend cluster upgrade")
	assertFormat("queend 2\n")

	eventually(t, "the version is raised", func() bool { return leader.Upgrade(t.Context()) == nil })
	push(t, b, 1, 2)
	assertFormat("queend 2\n")
	assert.Assert(t, nackTwice(t, b))
	assert.NilError(t, setPosition("m"))
	c.awaitEqualDigests()
	restarted := c.follower()
	restarted.stop()
	restarted.start()
	assertFormat("queend 4\n")
}

func TestPrioritiesAndLifetimesWaitForTheUpgrade(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		_, _, err := initAt(c[0].config.Broker, c[0].address, 2)
		assert.NilError(t, err)
	})
	leader, b := c.leader()
	ctx, tenant := t.Context(), state.DefaultTenant
	plain := broker.PushItem{Queue: "q", Payload: []byte("1")}
	brief := plain
	brief.Terms.TTLSeconds = 60
	delayed := brief
	delayed.Delay = &broker.Delay{Micros: 3600 * broker.Second}
	configure := func(s broker.Setting) error {
		return errorOf(b.Configure(ctx, broker.Configure{Tenant: tenant, Queue: "q", Settings: []broker.Setting{s}}))
	}
	requests := map[string]func() error{
		"priorities":   func() error { return configure(broker.Setting{Name: "priorities", Bool: true}) },
		"onExpiry":     func() error { return configure(broker.Setting{Name: "onExpiry", Text: "deadLetter"}) },
		"push":         func() error { return errorOf(b.Push(ctx, tenant, nil, []broker.PushItem{plain, brief})) },
		"delayed push": func() error { return errorOf(b.Push(ctx, tenant, nil, []broker.PushItem{plain, delayed})) },
		"run limit":    func() error { return configure(broker.Setting{Name: "maxRunSeconds", Int: 9}) },
		"idle time":    func() error { return configure(broker.Setting{Name: "partitionIdleSeconds", Int: 9}) },
		"large push": func() error {
			return errorOf(b.Push(ctx, tenant, nil, append(slices.Repeat([]broker.PushItem{plain}, produce.PartItems), brief)))
		},
		"transaction": func() error {
			return errorOf(b.Transaction(ctx, tenant, nil, []broker.TxnOp{{Push: &plain}, {Push: &brief}}, nil))
		},
		"timer": func() error {
			op := broker.TimerOp{Queue: "q", Key: "k", TxnID: []byte("t"), Payload: brief.Payload, Terms: brief.Terms}
			return errorOf(b.ApplyTimers(ctx, tenant, nil, []broker.TimerOp{op}))
		},
		"spooled push": func() error {
			assert.NilError(t, errorOf(b.SetMaintenance(ctx, true)))
			_, refused := b.Push(ctx, tenant, nil, []broker.PushItem{plain, brief})
			status, err := b.SetMaintenance(ctx, false)
			assert.Assert(t, err == nil && (refused == nil || status.Buffered == 0), "%+v (error: %v)", status, err)
			return refused
		},
	}
	for name, request := range requests {
		err := request()
		refusal, ok := errors.AsType[*broker.Refusal](err)
		assert.Assert(t, ok && refusal.Code == broker.CodeClusterVersion, "%s: %v", name, err)
		queues, err := b.Queues(ctx, tenant)
		assert.Assert(t, err == nil && len(queues) == 0 && b.TimerStats().Pending == 0, "%s has had an effect (error: %v)", name, err)
	}
	plain.Terms.Priority = 9 // which the queue ignores
	assert.NilError(t, errorOf(b.Push(ctx, tenant, nil, []broker.PushItem{plain})))
	c.awaitEqualDigests()
	for _, m := range c {
		assert.Assert(t, m.backupFormat() < "queend 5\n")
	}

	eventually(t, "the version is raised", func() bool { return leader.Upgrade(ctx) == nil })
	for name, request := range requests {
		assert.NilError(t, request(), name)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestASingleNodeOfFormat4BecomesAMember(t *testing.T) {
	t.Parallel()
	m := newTestMember(t)
	m.config.Broker.APIDefaults = 2
	b, err := broker.Open(m.config.Broker)
	assert.NilError(t, err)
	push(t, b, 0, 1)
	assert.Assert(t, nackTwice(t, b))
	assert.NilError(t, b.Close(t.Context()))
	format, err := datadir.ReadFormat(m.config.Broker.Dir)
	assert.Assert(t, err == nil && format == state.FormatKeyed, "format %d: %v", format, err)

	m.found()
	is, err := IsMember(m.config.Broker.Dir)
	assert.Assert(t, is && err == nil, err)
	assert.Equal(t, m.backupFormat(), "queend 4\n")
}

func TestScriptedRestartKeepsTheClusterVersionCL25(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		for _, m := range s.members {
			m.stop()
		}
		s.heal()
		s.awaitAgreement()
		s.do(func() {
			s.request("put", func(ctx context.Context, b *simBroker) error { // a refusal is a violation
				_, err := b.replica.KV(ctx, broker.DefaultTenant, []broker.KVOp{{Kind: broker.KVPut, Namespace: "app", Key: "k", Value: "1"}})
				return err
			})
		})
	})
}
