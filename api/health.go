package api

import (
	"slices"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// health answers GET /health (docs/rules.md, S9, A9): 200 when writes can be
// made, 503 while booting or when the log cannot be written. A full disk is
// healthy: acks are served. A degraded broker answers 200 too, because a
// restart would not help and it still serves requests.
func health(r *request) {
	if r.broker == nil {
		r.writeJSON(fasthttp.StatusServiceUnavailable, func(dst []byte) []byte {
			dst = append(dst, `{"status":"unhealthy","database":"disconnected","engine":"queend"`...)
			dst = appendText(dst, "version", r.server.version)
			return append(appendText(dst, "progress", "reading the data directory"), '}')
		})
		return
	}
	h := r.broker.Health()
	status, words := 200, `{"status":"healthy","database":"connected","engine":"queend"`
	if h.Degraded() {
		words = `{"status":"degraded","database":"connected","engine":"queend"`
	}
	if !h.Writable {
		status, words = fasthttp.StatusServiceUnavailable, `{"status":"unhealthy","database":"disconnected","engine":"queend"`
	}
	r.writeJSON(status, func(dst []byte) []byte {
		dst = append(dst, words...)
		dst = appendText(dst, "version", r.server.version)
		dst = appendText(dst, "fsync", r.server.fsync)
		dst = appendText(dst, "encryption", h.Encryption)
		if h.EncryptionError != "" {
			dst = appendText(dst, "encryptionError", h.EncryptionError)
		}
		dst = appendKey(dst, "disk")
		dst = append(dst, `{"usedPct":`...)
		dst = appendFloat(dst, h.DiskUsedPct)
		dst = appendBool(dst, "full", h.DiskFull)
		dst = append(dst, '}')
		if len(h.Damaged) > 0 {
			dst = appendTexts(dst, "damaged", h.Damaged)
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
	return appendList(appendKey(dst, "failing"), len(failing), func(dst []byte, i int) []byte {
		dst = append(dst, `{"operation":"`+failing[i].Name+`"`...)
		return append(appendText(dst, "error", failing[i].Error), '}')
	})
}

// liveness answers GET /status: it touches nothing.
func liveness(r *request) {
	r.writeJSON(fasthttp.StatusOK, func(dst []byte) []byte { return append(dst, `{"status":"ok","engine":"queend"}`...) })
}
