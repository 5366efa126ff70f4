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
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/timer"
	"queend/test/shortcut"
)

// A later data format must not be written before the operator has raised the version, so it needs a
// new one (CL25).
func TestANewDataFormatNeedsANewClusterVersion(t *testing.T) {
	assert.Equal(t, datadir.MaxClusterFormat(1), 2)
	assert.Equal(t, datadir.MaxClusterFormat(2), state.FormatKeyed)
	assert.Equal(t, datadir.MaxClusterFormat(3), state.FormatSteady)
	assert.Equal(t, datadir.MaxClusterFormat(4), state.FormatJobs)
	assert.Equal(t, datadir.MaxClusterFormat(5), state.FormatOffsets)
	assert.Equal(t, datadir.MaxClusterFormat(MaxVersion), datadir.FormatVersion)
}

// formatSink keeps only the FORMAT file of a backup.
type formatSink struct{ text []byte }

func (*formatSink) Begin(store.Moment) error { return nil }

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
	items := []consume.AckItem{{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: got.LeaseID.String(), Signal: consume.Retry, DelayMS: -1}}
	first, err := b.Consumer.Ack(t.Context(), state.DefaultTenant, "", items)
	assert.Assert(t, err == nil && first[0].Success, err)
	again, err := b.Consumer.Ack(t.Context(), state.DefaultTenant, "", items)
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
		riders := broker.Riders{Positions: []consume.Position{{Queue: "q", Group: "g", Metadata: metadata}}}
		out, _, err := b.TransactionWith(t.Context(), state.DefaultTenant, nil, nil, nil, riders)
		assert.Equal(t, out.Success, err == nil)
		return err
	}
	assert.NilError(t, setPosition(""))
	var refusal *engine.Refusal
	assert.Assert(t, errors.As(setPosition("m"), &refusal) && refusal.Code == engine.CodeClusterVersion)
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
	plain := produce.PushItem{Queue: "q", Payload: []byte("1")}
	brief := plain
	brief.Terms.TTLSeconds = 60
	delayed := brief
	delayed.Delay = &produce.Delay{Micros: 3600 * state.Second}
	configure := func(s state.Setting) error {
		return errorOf(b.Admin.Configure(ctx,
			admin.Configure{Tenant: tenant, Queue: "q", Settings: []state.Setting{s}}))
	}
	requests := map[string]func() error{
		"priorities": func() error { return configure(state.Setting{Name: "priorities", Bool: true}) },
		"onExpiry":   func() error { return configure(state.Setting{Name: "onExpiry", Text: "deadLetter"}) },
		"push": func() error {
			return errorOf(b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{plain, brief}))
		},
		"delayed push": func() error {
			return errorOf(b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{plain, delayed}))
		},
		"run limit": func() error { return configure(state.Setting{Name: "maxRunSeconds", Int: 9}) },
		"idle time": func() error { return configure(state.Setting{Name: "partitionIdleSeconds", Int: 9}) },
		"large push": func() error {
			return errorOf(b.Producer.Push(ctx, nil, tenant, nil, append(slices.Repeat([]produce.PushItem{plain}, produce.PartItems), brief)))
		},
		"transaction": func() error {
			return errorOf(b.Consumer.Transaction(ctx, tenant, nil, []consume.TxnOp{{Push: &plain}, {Push: &brief}},
				nil, consume.Riders{}))
		},
		"timer": func() error {
			op := timer.Op{Queue: "q", Key: "k", TxnID: []byte("t"), Payload: brief.Payload, Terms: brief.Terms}
			return errorOf(b.Timers.Apply(ctx, tenant, nil, []timer.Op{op}))
		},
		"spooled push": func() error {
			assert.NilError(t, errorOf(b.Admin.SetMaintenance(ctx, true)))
			_, refused := b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{plain, brief})
			status, err := b.Admin.SetMaintenance(ctx, false)
			assert.Assert(t, err == nil && (refused == nil || status.Buffered == 0), "%+v (error: %v)", status, err)
			return refused
		},
	}
	for name, request := range requests {
		err := request()
		refusal, ok := errors.AsType[*engine.Refusal](err)
		assert.Assert(t, ok && refusal.Code == engine.CodeClusterVersion, "%s: %v", name, err)
		queues, err := shortcut.Queues(ctx, b.Query, tenant)
		assert.Assert(t, err == nil && len(queues) == 0 && b.Timers.Stats().Pending == 0, "%s has had an effect (error: %v)", name, err)
	}
	plain.Terms.Priority = 9 // which the queue ignores
	assert.NilError(t, errorOf(b.Producer.Push(ctx, nil, tenant, nil, []produce.PushItem{plain})))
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
				_, err := b.replica.KV.Run(ctx, state.DefaultTenant, []kv.Op{{Kind: kv.Put, Namespace: "app", Key: "k", Value: "1"}})
				return err
			})
		})
	})
}
