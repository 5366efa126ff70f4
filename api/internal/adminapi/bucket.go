package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/backup"
	"queend/internal/state"
)

func offloadPageOf(s backup.OffloadStatus) wire.OffloadPage {
	page := wire.OffloadPage{
		ColdBytes: s.ColdBytes, Objects: s.Objects, ObjectBytes: s.ObjectBytes, EligibleBytes: s.EligibleBytes,
		Files: s.Files, Marks: s.Kept.Marks, KeptBytes: s.Kept.Bytes, LostObjects: s.LostObjects, Lost: s.Lost,
		Error: s.Error,
	}
	for _, timeline := range s.Adopted {
		page.Adopted = append(page.Adopted, timeline.String())
	}
	return page
}

func bucketPageOf(s backup.Status, offloaded backup.OffloadStatus) *wire.BucketPage {
	page := &wire.BucketPage{
		Enabled: s.URL != "", URL: s.URL, Checking: s.Checking, Reaches: wire.Instant(s.Reaches),
		LagSeconds: wire.Rounded(float64(s.Lag) / float64(state.Second)), BaseAt: wire.Instant(s.BaseAt),
		BaseBytes: s.BaseBytes, GapAt: wire.Instant(s.GapAt), Forked: s.Forked, Error: s.Error, Finding: s.Finding,
		Offload: offloadPageOf(offloaded),
	}
	if !s.Timeline.IsZero() {
		page.Timeline = s.Timeline.String()
	}
	if !s.PassedOver.IsZero() {
		page.PassedOver = s.PassedOver.String()
	}
	return page
}

var _ = Routes.Add("GET /api/v1/system/bucket", httpx.AdminOnly, httpx.BrokerWide, httpx.Answer("bucket", getBucket),
	httpx.Strict)

func getBucket(_ context.Context, r *httpx.Request) (*wire.BucketPage, error) {
	return bucketPageOf(r.Broker.Shipper.Status(), r.Broker.Offloader.Status()), nil
}

var _ = Routes.Add("POST /api/v1/system/bucket/new-timeline", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("new timeline", newTimeline), httpx.Audit{Action: "bucket.timeline", Details: "timeline"},
	httpx.Strict)

func newTimeline(ctx context.Context, r *httpx.Request) (*wire.BucketPage, error) {
	s, err := r.Broker.Shipper.NewTimeline(ctx)
	return bucketPageOf(s, r.Broker.Offloader.Status()), err
}

var _ = Routes.Add("POST /api/v1/system/maintenance/release", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("maintenance", releaseHold), httpx.Audit{Action: "maintenance.release", Effect: "released"},
	httpx.Strict)

// releaseHold follows OS15. Only a restore begins a hold, so none can appear after the check.
func releaseHold(ctx context.Context, r *httpx.Request) (*wire.HoldReleased, error) {
	s, err := r.Broker.Admin.MaintenanceStatus(ctx)
	if err == nil && s.Held {
		_, err = r.Broker.ReleaseHold(ctx)
	}
	return &wire.HoldReleased{Released: s.Held}, err
}
