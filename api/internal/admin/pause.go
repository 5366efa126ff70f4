package admin

import (
	"errors"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// GroupPaused is the response to a pause and to a resume.
type GroupPaused struct {
	Success bool           `json:"success"`
	Group   string         `json:"consumerGroup"`
	Queue   string         `json:"queue"`
	Paused  bool           `json:"paused"`
	Until   *httpx.Instant `json:"until"` // null unless the pause ends by itself
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/pause", httpx.ReadWrite, httpx.ByPath,
	httpx.Plain(pauseGroup), httpx.Audit{Action: "group.pause", Details: "seconds until"})

func pauseGroup(r *httpx.Request) {
	var seconds int64
	ok := r.ReadExactBody(true, []string{"seconds"}, func(key string, v jsonscan.Value) error {
		if v.Kind != jsonscan.Null && (httpx.ReadInt(key, v, &seconds) != nil || seconds <= 0) {
			return errors.New("seconds must be a whole number above 0; leave it out to pause until a resume")
		}
		return nil
	})
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue := groupParam(r), r.Param("queue")
	until, err := r.Broker.Pause(ctx, r.Tenant, queue, group, seconds)
	if err != nil {
		r.Refuse(err, "pause")
		return
	}
	r.Respond(fasthttp.StatusOK, GroupPaused{true, group, queue, true, (*httpx.Instant)(httpx.WallOrNil(r.Clock(), until))})
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/resume", httpx.ReadWrite, httpx.ByPath,
	httpx.Plain(resumeGroup), httpx.Audit{Action: "group.resume"})

func resumeGroup(r *httpx.Request) {
	if !r.TakesOnly() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue := groupParam(r), r.Param("queue")
	wasPaused, err := r.Broker.Resume(ctx, r.Tenant, queue, group)
	if err != nil {
		r.Refuse(err, "resume")
		return
	}
	r.Unchanged = !wasPaused
	r.Respond(fasthttp.StatusOK, GroupPaused{Success: true, Group: group, Queue: queue})
}
