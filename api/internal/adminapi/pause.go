package adminapi

import (
	"context"
	"errors"

	"queend/api/internal/httpx"
	"queend/api/wire"
)

type pauseRequest struct {
	Seconds pauseSeconds `json:"seconds,omitempty"`
}

type pauseSeconds int64

func (s *pauseSeconds) Decode(f httpx.Field) error {
	if err := httpx.ReadInt(f.Key, f.Value, (*int64)(s)); err != nil || *s <= 0 {
		return errors.New("seconds must be a whole number above 0; leave it out to pause until a resume")
	}
	return nil
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/pause", httpx.ReadWrite, httpx.ByPath,
	forWorkers(httpx.AnswerBody("pause", pauseGroup)), httpx.Strict|httpx.OptionalBody, creatingParams,
	httpx.Audit{Action: "group.pause", Details: "seconds until"})

func pauseGroup(ctx context.Context, r *httpx.Request, body *pauseRequest) (*wire.GroupPaused, error) {
	at := flowTarget(r)
	until, err := r.Broker.Admin.Pause(ctx, at, int64(body.Seconds))
	return &wire.GroupPaused{
		Success: true, Group: *at.Chosen, Queue: at.Queue, Paused: true,
		Until: (*wire.Instant)(httpx.WallOrNil(r.Clock(), until)),
	}, err
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/resume", httpx.ReadWrite, httpx.ByPath,
	forWorkers(httpx.Answer("resume", resumeGroup)), httpx.Strict, workerParams, httpx.Audit{Action: "group.resume"})

func resumeGroup(ctx context.Context, r *httpx.Request) (*wire.GroupPaused, error) {
	at := flowTarget(r)
	wasPaused, err := r.Broker.Admin.Resume(ctx, at)
	if err != nil {
		return nil, err
	}
	r.Unchanged = !wasPaused
	return &wire.GroupPaused{Success: true, Group: *at.Chosen, Queue: at.Queue}, nil
}
