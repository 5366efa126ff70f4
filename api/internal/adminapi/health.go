package adminapi

import (
	"slices"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/cluster"
	"queend/internal/engine"
	"queend/internal/inspect"
)

var _ = Routes.Add("GET /health", httpx.Public, httpx.NoQueues, httpx.Plain(health))

// health follows docs/rules/rules.md, S9, A9. It responds 503 during boot or when the log cannot be written,
// and otherwise 200. A full disk is healthy, because acks still work. A degraded broker responds 200 too: it
// still serves requests, and a restart would not help. A member of a cluster responds 200 only while a write
// through it could commit. The trouble of another member is listed, but changes neither status, or a load
// balancer would drop the healthy members too.
func health(r *httpx.Request) {
	var h inspect.Health
	if r.Broker != nil {
		h = r.Broker.Telemetry.Health()
	}
	details := r.MaySeeAll()
	if !details {
		hideDetails(&h)
	}
	status, word, database := fasthttp.StatusOK, "healthy", "connected"
	if h.Degraded() {
		word = "degraded"
	}
	var member *cluster.Status
	if m := r.Server.Member.Load(); m != nil {
		if member = new(m.Status()); !member.Ready {
			status, word, database = fasthttp.StatusServiceUnavailable, "settling", "disconnected"
		}
	} else if r.Server.RestoreProgress() != "" {
		status, word, database = fasthttp.StatusServiceUnavailable, "restoring", "disconnected"
	} else if !h.Writable {
		status, word, database = fasthttp.StatusServiceUnavailable, "unhealthy", "disconnected"
	}
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"status":"`+word+`","database":"`+database+`","engine":"queend"`...)
		dst = httpx.AppendText(dst, "version", r.Server.Version)
		switch {
		case r.Broker != nil:
			dst = appendStorage(httpx.AppendText(dst, "fsync", r.Server.Fsync), &h)
			dst = appendClock(dst, r.Clock().Status())
		case member != nil && member.Version == 0: // it has no membership yet, and so no data to read
			dst = httpx.AppendText(dst, "progress", "waiting to join the cluster and get its data")
		default:
			dst = httpx.AppendText(dst, "progress", r.Server.Progress("reading the data directory"))
		}
		if member != nil {
			dst = appendRaft(dst, member, details)
		}
		return append(dst, '}')
	})
}

// hideDetails replaces the texts that may name a queue, a path, the bucket, its server or the account.
func hideDetails(h *inspect.Health) {
	const hidden = "the details are in the log, and are shown here with a token for all queues"
	for i, j := range h.Jobs {
		if j.Error != "" {
			h.Jobs[i].Error = hidden
		}
	}
	h.Damaged, h.Lost = slices.Repeat([]string{hidden}, len(h.Damaged)), slices.Repeat([]string{hidden}, len(h.Lost))
}

func appendStorage(dst []byte, h *inspect.Health) []byte {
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
	dst = appendMemory(dst, h)
	if len(h.Damaged) > 0 {
		dst = httpx.AppendTexts(dst, "damaged", h.Damaged)
	}
	if len(h.Lost) > 0 {
		dst = httpx.AppendTexts(dst, "lost", h.Lost)
	}
	if h.Held {
		dst = httpx.AppendBool(dst, "held", true)
	}
	return appendFailing(dst, h.Jobs)
}

// appendMemory adds the member memory, unless the broker knows of no limit.
func appendMemory(dst []byte, h *inspect.Health) []byte {
	if h.Memory.Budget == 0 {
		return dst
	}
	dst = append(httpx.AppendKey(dst, "memory"), `{"usedPct":`...)
	dst = httpx.AppendFloat(dst, float64(h.Memory.Percent()))
	dst = httpx.AppendText(dst, "level", h.Memory.Level.String())
	if h.MemoryWarning != "" {
		dst = httpx.AppendText(dst, "warning", h.MemoryWarning)
	}
	return append(dst, '}')
}

// appendClock adds the member clock, unless the system clock has never stepped.
func appendClock(dst []byte, s engine.ClockStatus) []byte {
	if s == (engine.ClockStatus{}) {
		return dst
	}
	dst = httpx.AppendFloat(append(httpx.AppendKey(dst, "clock"), `{"offsetSeconds":`...), float64(s.Offset)/1e6)
	if s.LastStepAt != 0 {
		dst = httpx.AppendFloat(httpx.AppendKey(dst, "lastStepSeconds"), float64(s.LastStep)/1e6)
		dst = httpx.AppendTime(dst, "lastStepAt", s.LastStepAt, wire.LayoutMillis)
	}
	return append(dst, '}')
}

func appendRaft(dst []byte, s *cluster.Status, details bool) []byte {
	if !s.Ready {
		dst = httpx.AppendText(dst, "reason", s.NotReady)
	}
	o := httpx.Output{Buf: httpx.AppendKey(dst, "raft")}
	o.Value(raftHealthOf(s, details))
	return o.Buf
}

// appendFailing adds the member failing, which lists the background jobs whose
// last attempt failed. It is left out when there is none.
func appendFailing(dst []byte, jobs []engine.TaskStatus) []byte {
	failing := slices.DeleteFunc(jobs, func(j engine.TaskStatus) bool { return j.Error == "" })
	if len(failing) == 0 {
		return dst
	}
	return httpx.AppendList(httpx.AppendKey(dst, "failing"), len(failing), func(dst []byte, i int) []byte {
		dst = append(dst, `{"operation":"`+failing[i].Name+`"`...)
		return append(httpx.AppendText(dst, "error", failing[i].Error), '}')
	})
}

var _ = Routes.Add("GET /status", httpx.ReadOnly, httpx.NoQueues, httpx.Plain(liveness), httpx.DuringBoot)

// liveness does not use the broker, so it works during boot.
func liveness(r *httpx.Request) {
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte { return append(dst, `{"status":"ok","engine":"queend"}`...) })
}
