package admin

import (
	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

// SettingsPage is the response to GET /api/v1/system/settings.
type SettingsPage struct {
	Settings []httpx.Setting `json:"settings"`
}

// ListSettings handles GET /api/v1/system/settings.
func ListSettings(r *httpx.Request) {
	if r.TakesOnly() {
		r.Respond(fasthttp.StatusOK, SettingsPage{r.Server.Settings})
	}
}
