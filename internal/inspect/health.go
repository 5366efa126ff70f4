package inspect

import (
	"slices"

	"queend/internal/engine"
)

// Health is the broker's health report (A9).
type Health struct {
	Writable    bool    // the log takes writes
	LogWriter   string  // "tidwall" or "direct"
	Encryption  string  // "on", "off", "plaintext" (a queue needs a missing key) or "wrong_key"
	DiskUsedPct float64 // of the data directory's file system
	DiskFull    bool    // pushes are rejected with storage_full
	// Damaged lists the file, position and reason of damage found since startup. All other data is
	// still served.
	Damaged []string
	Lost    []string // names the first objects with offloaded messages that were found missing or damaged (OS25)
	// Undecryptable counts reads of data that no key decrypts. EncryptionError explains them.
	EncryptionError string
	Undecryptable   uint64
	Held            bool                // retention and timers wait for an operator after a restore (OS15)
	Jobs            []engine.TaskStatus // one per kind of background job

	Memory        engine.MemoryStatus
	MemoryWarning string // with its remedy; in a cluster it may be about another member
}

// Degraded reports whether the broker serves requests but needs an operator.
func (h *Health) Degraded() bool {
	return h.EncryptionError != "" || h.Held || len(h.Lost) > 0 || h.Memory.Level >= engine.MemoryFull ||
		slices.ContainsFunc(h.Jobs, func(j engine.TaskStatus) bool { return j.Error != "" })
}

// Health does not wait for the log.
func (svc *Telemetry) Health() Health {
	full, percent := svc.engine.Disk.Full()
	h := Health{
		Writable: svc.engine.Log.Err() == nil, LogWriter: svc.engine.Log.Writer().String(), Encryption: "off", Jobs: svc.engine.Tasks.Statuses(),
		DiskUsedPct: float64(percent), DiskFull: full, Damaged: svc.store.Files.Damaged(), Lost: svc.store.Objects.Reads().Lost,
		Memory: svc.engine.Memory.Status(), MemoryWarning: svc.engine.Memory.Advice(),
	}
	svc.engine.Locked(func() { h.Held = svc.state.Held() })
	if h.Undecryptable = svc.engine.Keys.Undecryptable.Load(); h.Undecryptable > 0 {
		h.EncryptionError = svc.engine.Keys.KeyError().Error()
	}
	if svc.engine.Config.EncryptionKey != nil {
		h.Encryption = "on"
		if h.Undecryptable > 0 {
			h.Encryption = "wrong_key"
		}
		return h
	}
	svc.engine.Locked(func() {
		for _, q := range svc.state.Queues {
			if q.Options.EncryptionEnabled {
				h.Encryption = "plaintext"
			}
		}
	})
	return h
}
