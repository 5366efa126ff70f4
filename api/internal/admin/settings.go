package admin

import (
	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

// SettingsPage is the response to GET /api/v1/system/settings.
type SettingsPage struct {
	Settings []httpx.Setting `json:"settings"`
}

var _ = Routes.Add("GET /api/v1/system/settings", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(listSettings),
	httpx.Local)

func listSettings(r *httpx.Request) {
	if r.TakesOnly() {
		r.Respond(fasthttp.StatusOK, SettingsPage{r.Server.Settings})
	}
}
