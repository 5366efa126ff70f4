package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/internal/backup"
	"queend/internal/state"
)

// bucketPage describes the continuous backup (OS34). It leaves out what does not exist yet.
type bucketPage struct {
	Enabled   bool          `json:"enabled"`
	URL       string        `json:"url,omitempty"`
	Timeline  string        `json:"timeline,omitempty"`
	Checking  bool          `json:"checking,omitempty"`
	Reaches   httpx.Instant `json:"reaches,omitempty"`
	Lag       httpx.Rounded `json:"lagSeconds"`
	BaseAt    httpx.Instant `json:"baseAt,omitempty"`
	BaseBytes int64         `json:"baseBytes,omitempty"`
	GapAt     httpx.Instant `json:"gapAt,omitempty"`
	Forked    bool          `json:"forked"`
	Error     string        `json:"error,omitempty"`
	Offload   offloadPage   `json:"offload,omitzero"`

	Finding    bool   `json:"finding,omitempty"`
	PassedOver string `json:"passedOver,omitempty"`
}

// offloadPage describes the offloaded messages. It is zero if there are none, and nothing fails or is due.
type offloadPage struct {
	ColdBytes     int64    `json:"coldBytes"`
	Objects       int      `json:"objects"`
	ObjectBytes   int64    `json:"objectBytes"`
	EligibleBytes int64    `json:"eligibleBytes"`
	Files         int      `json:"files,omitempty"`
	Adopted       []string `json:"adopted,omitempty"`
	Marks         []string `json:"marks,omitempty"`
	KeptBytes     int64    `json:"keptBytes,omitempty"`
	LostObjects   int      `json:"lostObjects,omitempty"`
	Lost          []string `json:"lost,omitempty"`
	Error         string   `json:"error,omitempty"`
}

func offloadPageOf(s backup.OffloadStatus) offloadPage {
	page := offloadPage{
		ColdBytes: s.ColdBytes, Objects: s.Objects, ObjectBytes: s.ObjectBytes, EligibleBytes: s.EligibleBytes, Files: s.Files,
		Marks: s.Kept.Marks, KeptBytes: s.Kept.Bytes, LostObjects: s.LostObjects, Lost: s.Lost, Error: s.Error,
	}
	for _, timeline := range s.Adopted {
		page.Adopted = append(page.Adopted, timeline.String())
	}
	return page
}

func bucketPageOf(s backup.Status, offloaded backup.OffloadStatus) *bucketPage {
	page := &bucketPage{
		Enabled: s.URL != "", URL: s.URL, Checking: s.Checking, Reaches: httpx.Instant(s.Reaches),
		Lag:    httpx.Rounded(float64(s.Lag) / float64(state.Second)),
		BaseAt: httpx.Instant(s.BaseAt), BaseBytes: s.BaseBytes,
		GapAt: httpx.Instant(s.GapAt), Forked: s.Forked, Error: s.Error, Finding: s.Finding,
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

func getBucket(_ context.Context, r *httpx.Request) (*bucketPage, error) {
	return bucketPageOf(r.Broker.Shipper.Status(), r.Broker.Offloader.Status()), nil
}

var _ = Routes.Add("POST /api/v1/system/bucket/new-timeline", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("new timeline", newTimeline), httpx.Audit{Action: "bucket.timeline", Details: "timeline"},
	httpx.Strict)

func newTimeline(ctx context.Context, r *httpx.Request) (*bucketPage, error) {
	s, err := r.Broker.Shipper.NewTimeline(ctx)
	return bucketPageOf(s, r.Broker.Offloader.Status()), err
}

type holdReleased struct {
	Released bool `json:"released"`
}

var _ = Routes.Add("POST /api/v1/system/maintenance/release", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("maintenance", releaseHold), httpx.Audit{Action: "maintenance.release", Effect: "released"},
	httpx.Strict)

// releaseHold follows OS15. Only a restore begins a hold, so none can appear after the check.
func releaseHold(ctx context.Context, r *httpx.Request) (*holdReleased, error) {
	s, err := r.Broker.Admin.MaintenanceStatus(ctx)
	if err == nil && s.Held {
		_, err = r.Broker.ReleaseHold(ctx)
	}
	return &holdReleased{s.Held}, err
}
