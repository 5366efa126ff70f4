package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/state"
	"queend/test/harness"
	"queend/test/shortcut"
)

func (r *rig) audit(action string) {
	r.Helper()
	r.must(r.b.Telemetry.RecordAudit(r.Context(), state.DefaultTenant,
		inspect.AuditEntry{Action: action, Details: []byte("{}")}))
}

func (r *rig) audited(q inspect.AuditQuery) []inspect.AuditEntry {
	r.Helper()
	q.Tenant, q.Limit = state.DefaultTenant, 10
	page, err := r.b.Telemetry.Audit(r.Context(), q)
	r.must(err)
	return page.Entries
}

func TestTheAuditTrailKeepsItsNewestEntriesWhateverTheirAge(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newRig(t, func(c *engine.Config) {
		c.Log, c.TraceRetentionSeconds, c.HistoryDays = slog.New(slog.DiscardHandler), 1, 1
	})
	r.audit("rare")
	r.audit("rare")
	for range inspect.AuditEntriesKept - 1 {
		r.audit("common")
	}
	r.reopen()
	r.pass(400 * state.Day)
	r.must(r.b.Maintain())
	if got := r.audited(inspect.AuditQuery{Action: "rare"}); len(got) != 1 || got[0].Number != 2 {
		t.Errorf("%+v, want only the second entry", got)
	}
	r.audit("new")
	if got := r.audited(inspect.AuditQuery{}); got[0].Action != "new" || got[1].Number != inspect.AuditEntriesKept+1 {
		t.Errorf("%+v", got)
	}
	queues, err := shortcut.Queues(r.Context(), r.b.Query, state.DefaultTenant)
	if s := r.b.Telemetry.Stats(); err != nil || len(queues)+s.Queues+s.Partitions > 0 || s.Totals != (state.Totals{}) {
		t.Errorf("the trail shows: %v, %d queues, %d partitions, %+v, %v", queues, s.Queues, s.Partitions, s.Totals, err)
	}
}

func TestAnAuditEntryIsWrittenWhenPushesAreNot(t *testing.T) {
	var logged bytes.Buffer
	r := newRig(t, func(c *engine.Config) {
		c.Log, c.EntryMaxBytes = slog.New(slog.NewTextHandler(&logged, nil)), 100
		c.StatDisk = func(string) (used, total uint64, err error) { return 99, 100, nil }
	})
	_, err := r.b.Admin.SetMaintenance(r.Context(), true)
	r.must(err)
	if full, _ := r.b.Engine.Disk.Full(); !full {
		t.Fatal("the disk is not full")
	}
	entry := inspect.AuditEntry{Action: "x", Subject: new("ops\nlevel=ERROR"), Group: new(strings.Repeat("€", 1000)), Details: []byte("{}")}
	r.must(r.b.Telemetry.RecordAudit(r.Context(), state.DefaultTenant, entry))
	if got := r.audited(inspect.AuditQuery{}); len(got) != 1 || *got[0].Group != strings.Repeat("€", 170) || got[0].Queue != nil {
		t.Errorf("%+v", got)
	}
	if !strings.Contains(logged.String(), `msg=audit action=x address="" request="" subject="ops\nlevel=ERROR" group=€`) {
		t.Error(logged.String())
	}
}
