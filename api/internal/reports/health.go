package reports

import (
	"slices"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/broker"
)

// Health handles GET /health (docs/rules.md, S9, A9). It responds 503 during boot or when the log
// cannot be written, and otherwise 200. A full disk is healthy, because acks still work. A degraded
// broker responds 200 too: it still serves requests, and a restart would not help.
func Health(r *httpx.Request) {
	if r.Broker == nil {
		r.WriteJSON(fasthttp.StatusServiceUnavailable, func(dst []byte) []byte {
			dst = append(dst, `{"status":"unhealthy","database":"disconnected","engine":"queend"`...)
			dst = httpx.AppendText(dst, "version", r.Server.Version)
			return append(httpx.AppendText(dst, "progress", "reading the data directory"), '}')
		})
		return
	}
	h := r.Broker.Health()
	status, words := 200, `{"status":"healthy","database":"connected","engine":"queend"`
	if h.Degraded() {
		words = `{"status":"degraded","database":"connected","engine":"queend"`
	}
	if !h.Writable {
		status, words = fasthttp.StatusServiceUnavailable, `{"status":"unhealthy","database":"disconnected","engine":"queend"`
	}
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, words...)
		dst = httpx.AppendText(dst, "version", r.Server.Version)
		dst = httpx.AppendText(dst, "fsync", r.Server.Fsync)
		dst = httpx.AppendText(dst, "walWriter", h.LogWriter)
		dst = httpx.AppendText(dst, "encryption", h.Encryption)
		if h.EncryptionError != "" {
			dst = httpx.AppendText(dst, "encryptionError", h.EncryptionError)
		}
		dst = httpx.AppendKey(dst, "disk")
		dst = append(dst, `{"usedPct":`...)
		dst = httpx.AppendFloat(dst, h.DiskUsedPct)
		dst = httpx.AppendBool(dst, "full", h.DiskFull)
		dst = append(dst, '}')
		if len(h.Damaged) > 0 {
			dst = httpx.AppendTexts(dst, "damaged", h.Damaged)
		}
		return append(appendFailing(dst, h.Jobs), '}')
	})
}

// appendFailing adds the member failing, which lists the background jobs whose
// last attempt failed. It is left out when there is none.
func appendFailing(dst []byte, jobs []broker.JobStatus) []byte {
	failing := slices.DeleteFunc(jobs, func(j broker.JobStatus) bool { return j.Error == "" })
	if len(failing) == 0 {
		return dst
	}
	return httpx.AppendList(httpx.AppendKey(dst, "failing"), len(failing), func(dst []byte, i int) []byte {
		dst = append(dst, `{"operation":"`+failing[i].Name+`"`...)
		return append(httpx.AppendText(dst, "error", failing[i].Error), '}')
	})
}

// Liveness handles GET /status. It does not use the broker, so it works during boot.
func Liveness(r *httpx.Request) {
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte { return append(dst, `{"status":"ok","engine":"queend"}`...) })
}
