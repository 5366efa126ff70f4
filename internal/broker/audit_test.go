package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"queend/internal/inspect/telemetry"
	"queend/test/harness"
)

func (r *rig) audit(action string) {
	r.Helper()
	r.must(r.b.RecordAudit(r.Context(), DefaultTenant, AuditEntry{Action: action, Details: []byte("{}")}))
}

func (r *rig) audited(q AuditQuery) []AuditEntry {
	r.Helper()
	q.Tenant, q.Limit = DefaultTenant, 10
	page, err := r.b.Audit(r.Context(), q)
	r.must(err)
	return page.Entries
}

func TestTheAuditTrailKeepsItsNewestEntriesWhateverTheirAge(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newRig(t, func(c *Config) { c.Log, c.TraceRetentionSeconds, c.HistoryDays = slog.New(slog.DiscardHandler), 1, 1 })
	r.audit("rare")
	r.audit("rare")
	for range telemetry.AuditEntriesKept - 1 {
		r.audit("common")
	}
	r.reopen()
	r.pass(400 * Day)
	r.must(r.b.Maintain())
	if got := r.audited(AuditQuery{Action: "rare"}); len(got) != 1 || got[0].Number != 2 {
		t.Errorf("%+v, want only the second entry", got)
	}
	r.audit("new")
	if got := r.audited(AuditQuery{}); got[0].Action != "new" || got[1].Number != telemetry.AuditEntriesKept+1 {
		t.Errorf("%+v", got)
	}
	queues, err := r.b.Queues(r.Context(), DefaultTenant)
	if s := r.b.Stats(); err != nil || len(queues)+s.Queues+s.Partitions > 0 || s.Totals != (Totals{}) {
		t.Errorf("the trail shows: %v, %d queues, %d partitions, %+v, %v", queues, s.Queues, s.Partitions, s.Totals, err)
	}
}

func TestAnAuditEntryIsWrittenWhenPushesAreNot(t *testing.T) {
	var logged bytes.Buffer
	r := newRig(t, func(c *Config) {
		c.Log, c.EntryMaxBytes = slog.New(slog.NewTextHandler(&logged, nil)), 100
		c.StatDisk = func(string) (used, total uint64, err error) { return 99, 100, nil }
	})
	_, err := r.b.SetMaintenance(r.Context(), true)
	r.must(err)
	if full, _ := r.b.DiskFull(); !full {
		t.Fatal("the disk is not full")
	}
	entry := AuditEntry{Action: "x", Subject: new("ops\nlevel=ERROR"), Group: new(strings.Repeat("€", 1000)), Details: []byte("{}")}
	r.must(r.b.RecordAudit(r.Context(), DefaultTenant, entry))
	if got := r.audited(AuditQuery{}); len(got) != 1 || *got[0].Group != strings.Repeat("€", 170) || got[0].Queue != nil {
		t.Errorf("%+v", got)
	}
	if !strings.Contains(logged.String(), `msg=audit action=x address="" request="" subject="ops\nlevel=ERROR" group=€`) {
		t.Error(logged.String())
	}
}
