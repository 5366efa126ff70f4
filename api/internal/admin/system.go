package admin

import (
	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// failedFiles counts the spool records that were set aside, one file each.
type failedFiles struct {
	Count      int64         `json:"count"`
	TotalBytes int64         `json:"totalBytes"`
	TotalMB    httpx.Rounded `json:"totalMB"`
	Failovers  int64         `json:"failoverCount"`
	QoS0       int64         `json:"qos0Count"` // always 0: this broker has no such class of messages
}

// bufferStats describes the maintenance spool.
type bufferStats struct {
	Pending int64       `json:"pendingCount"`
	Failed  int64       `json:"failedCount"`
	Healthy bool        `json:"dbHealthy"`
	Files   failedFiles `json:"failedFiles"`
}

func bufferStatsOf(s *broker.MaintenanceStatus) bufferStats {
	return bufferStats{s.Buffered, s.FailedFiles, s.Healthy, failedFiles{
		Count: s.FailedFiles, TotalBytes: s.FailedBytes, TotalMB: httpx.Rounded(float64(s.FailedBytes) / (1 << 20)), Failovers: s.FailedFiles,
	}}
}

// MaintenancePage is the response to GET /api/v1/system/maintenance.
type MaintenancePage struct {
	On       bool        `json:"maintenanceMode"`
	Pops     bool        `json:"popMaintenanceMode"`
	Buffered int64       `json:"bufferedMessages"`
	Healthy  bool        `json:"bufferHealthy"`
	Stats    bufferStats `json:"bufferStats"`
}

var _ = Routes.Add("GET /api/v1/system/maintenance", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(getMaintenance))

// getMaintenance follows docs/rules/rules.md, S10.
func getMaintenance(r *httpx.Request) {
	ctx, cancel := r.StatementContext()
	defer cancel()
	s, err := r.Broker.MaintenanceStatus(ctx)
	if err != nil {
		r.Refuse(err, "maintenance")
		return
	}
	r.Respond(fasthttp.StatusOK, MaintenancePage{s.Maintenance, s.PopMaintenance, s.Buffered, s.Healthy, bufferStatsOf(&s)})
}

// readEnabled reads the member "enabled". ok is false if it has written an error response.
func readEnabled(r *httpx.Request) (on, ok bool) {
	err := r.ReadBody(true, func(key string, v jsonscan.Value) (err error) {
		if key != "enabled" {
			return httpx.ErrUnknown
		}
		on, err = v.Bool()
		ok = err == nil
		return nil
	})
	switch {
	case err != nil:
		r.BadBody(err)
		return false, false
	case !ok:
		r.BadRequest("enabled (boolean) is required")
	}
	return on, ok
}

// MaintenanceSet is the response to POST /api/v1/system/maintenance.
type MaintenanceSet struct {
	On       bool   `json:"maintenanceMode"`
	Buffered int64  `json:"bufferedMessages"`
	Healthy  bool   `json:"bufferHealthy"`
	Message  string `json:"message"`
}

var _ = Routes.Add("POST /api/v1/system/maintenance", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(setMaintenance),
	httpx.Audit{Action: "maintenance.push", Details: "enabled"})

func setMaintenance(r *httpx.Request) {
	on, ok := readEnabled(r)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	s, err := r.Broker.SetMaintenance(ctx, on)
	if err != nil {
		r.Refuse(err, "maintenance")
		return
	}
	message := "Maintenance mode DISABLED. Background processor will drain buffer to DB."
	if on {
		message = "Maintenance mode ENABLED. All PUSHes routing to file buffer."
	}
	r.Respond(fasthttp.StatusOK, MaintenanceSet{s.Maintenance, s.Buffered, s.Healthy, message})
}

var _ = Routes.Add("GET /api/v1/system/maintenance/pop", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(getPopMaintenance))

func getPopMaintenance(r *httpx.Request) {
	ctx, cancel := r.StatementContext()
	defer cancel()
	s, err := r.Broker.MaintenanceStatus(ctx)
	if err != nil {
		r.Refuse(err, "maintenance")
		return
	}
	message := "Pop maintenance mode is OFF. Normal operation."
	if s.PopMaintenance {
		message = "Pop maintenance mode is ON. All POP operations return empty arrays."
	}
	respondPopMaintenance(r, s.PopMaintenance, message)
}

var _ = Routes.Add("POST /api/v1/system/maintenance/pop", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(setPopMaintenance), httpx.Audit{Action: "maintenance.pop", Details: "enabled"})

func setPopMaintenance(r *httpx.Request) {
	on, ok := readEnabled(r)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	s, err := r.Broker.SetPopMaintenance(ctx, on)
	if err != nil {
		r.Refuse(err, "maintenance")
		return
	}
	message := "Pop maintenance mode DISABLED. Normal operation resumed."
	if on {
		message = "Pop maintenance mode ENABLED. All POP operations will return empty arrays."
	}
	respondPopMaintenance(r, s.PopMaintenance, message)
}

// PopMaintenancePage is the response to GET and POST …/maintenance/pop.
type PopMaintenancePage struct {
	On      bool   `json:"popMaintenanceMode"`
	Message string `json:"message"`
}

func respondPopMaintenance(r *httpx.Request, on bool, message string) {
	r.Respond(fasthttp.StatusOK, PopMaintenancePage{on, message})
}

// SharedStatePage is the response to GET /api/v1/system/shared-state.
type SharedStatePage struct {
	Enabled bool   `json:"enabled"`
	Reason  string `json:"reason"`
	Pushes  bool   `json:"maintenance_mode"`
	Pops    bool   `json:"pop_maintenance_mode"`
}

var _ = Routes.Add("GET /api/v1/system/shared-state", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(sharedState))

// sharedState reports that there is no shared state, as on a single node.
func sharedState(r *httpx.Request) {
	ctx, cancel := r.StatementContext()
	defer cancel()
	s, err := r.Broker.MaintenanceStatus(ctx)
	if err != nil {
		r.Refuse(err, "shared state")
		return
	}
	r.Respond(fasthttp.StatusOK, SharedStatePage{false, "single_node_segments_broker", s.Maintenance, s.PopMaintenance})
}
