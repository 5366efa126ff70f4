package adminapi

import (
	"context"

	"queend/api/internal/httpx"
)

type settingsPage struct {
	Settings []httpx.Setting `json:"settings"`
}

var _ = Routes.Add("GET /api/v1/system/settings", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("settings", listSettings), httpx.Local|httpx.Strict)

func listSettings(_ context.Context, r *httpx.Request) (*settingsPage, error) {
	return &settingsPage{r.Server.Settings}, nil
}
