package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/queue/admin"
)

func bufferStatsOf(s *admin.MaintenanceStatus) wire.BufferStats {
	return wire.BufferStats{Pending: s.Buffered, Failed: s.FailedFiles, Healthy: s.Healthy, Files: wire.FailedFiles{
		Count: s.FailedFiles, TotalBytes: s.FailedBytes, TotalMB: wire.Rounded(float64(s.FailedBytes) / (1 << 20)),
		Failovers: s.FailedFiles,
	}}
}

var _ = Routes.Add("GET /api/v1/system/maintenance", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("maintenance", getMaintenance))

// getMaintenance follows docs/rules/rules.md, S10.
func getMaintenance(ctx context.Context, r *httpx.Request) (*wire.MaintenancePage, error) {
	s, err := r.Broker.Admin.MaintenanceStatus(ctx)
	return &wire.MaintenancePage{
		MaintenanceMode: s.Maintenance, PopMaintenanceMode: s.PopMaintenance, BufferedMessages: s.Buffered,
		Healthy: s.Healthy, Stats: bufferStatsOf(&s), Held: s.Held,
	}, err
}

type switchBody struct {
	Enabled jsonscan.Value `json:"enabled" schema:"boolean"`
}

var errNoSwitch = httpx.Invalid("enabled (boolean) is required")

type maintenanceSet struct {
	On       bool   `json:"maintenanceMode"`
	Buffered int64  `json:"bufferedMessages"`
	Healthy  bool   `json:"bufferHealthy"`
	Message  string `json:"message"`
}

var _ = Routes.Add("POST /api/v1/system/maintenance", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("maintenance", setMaintenance), httpx.OptionalBody,
	httpx.Audit{Action: "maintenance.push", Details: "enabled"})

func setMaintenance(ctx context.Context, r *httpx.Request, body *switchBody) (*maintenanceSet, error) {
	on, err := body.Enabled.Bool()
	if err != nil {
		return nil, errNoSwitch
	}
	s, err := r.Broker.Admin.SetMaintenance(ctx, on)
	if err != nil {
		return nil, err
	}
	message := "Maintenance mode DISABLED. Background processor will drain buffer to DB."
	if on {
		message = "Maintenance mode ENABLED. All PUSHes routing to file buffer."
	}
	return &maintenanceSet{s.Maintenance, s.Buffered, s.Healthy, message}, nil
}

var _ = Routes.Add("GET /api/v1/system/maintenance/pop", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("maintenance", getPopMaintenance))

func getPopMaintenance(ctx context.Context, r *httpx.Request) (*popMaintenancePage, error) {
	s, err := r.Broker.Admin.MaintenanceStatus(ctx)
	if err != nil {
		return nil, err
	}
	message := "Pop maintenance mode is OFF. Normal operation."
	if s.PopMaintenance {
		message = "Pop maintenance mode is ON. All POP operations return empty arrays."
	}
	return &popMaintenancePage{s.PopMaintenance, message}, nil
}

var _ = Routes.Add("POST /api/v1/system/maintenance/pop", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("maintenance", setPopMaintenance), httpx.OptionalBody,
	httpx.Audit{Action: "maintenance.pop", Details: "enabled"})

func setPopMaintenance(ctx context.Context, r *httpx.Request, body *switchBody) (*popMaintenancePage, error) {
	on, err := body.Enabled.Bool()
	if err != nil {
		return nil, errNoSwitch
	}
	s, err := r.Broker.Admin.SetPopMaintenance(ctx, on)
	if err != nil {
		return nil, err
	}
	message := "Pop maintenance mode DISABLED. Normal operation resumed."
	if on {
		message = "Pop maintenance mode ENABLED. All POP operations will return empty arrays."
	}
	return &popMaintenancePage{s.PopMaintenance, message}, nil
}

type popMaintenancePage struct {
	On      bool   `json:"popMaintenanceMode"`
	Message string `json:"message"`
}

type sharedStatePage struct {
	Enabled bool   `json:"enabled"`
	Reason  string `json:"reason"`
	Pushes  bool   `json:"maintenance_mode"`
	Pops    bool   `json:"pop_maintenance_mode"`
}

var _ = Routes.Add("GET /api/v1/system/shared-state", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("shared state", sharedState))

// sharedState reports that there is no shared state, as on a single node.
func sharedState(ctx context.Context, r *httpx.Request) (*sharedStatePage, error) {
	s, err := r.Broker.Admin.MaintenanceStatus(ctx)
	return &sharedStatePage{false, "single_node_segments_broker", s.Maintenance, s.PopMaintenance}, err
}
