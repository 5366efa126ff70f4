package telemetry

import (
	"slices"

	"queend/internal/engine"
)

// Health is what the broker says of itself (A9).
type Health struct {
	Writable    bool    // the log takes writes
	Encryption  string  // "on"; "off": no queue asks for it; "plaintext": one does, without a key; "wrong_key": see EncryptionError
	DiskUsedPct float64 // of the data directory's file system
	DiskFull    bool    // pushes are refused with storage_full
	// Damaged is what was found damaged while reading since the start: file,
	// place and reason. What it held is not served; all else is.
	Damaged []string
	// EncryptionError is set once stored data was found that no key decrypts, and
	// Undecryptable is how often that has happened since the start.
	EncryptionError string
	Undecryptable   uint64
	Jobs            []engine.JobStatus // every kind of background disk work
}

// Degraded reports whether the broker serves requests but needs an operator.
func (h *Health) Degraded() bool {
	return h.EncryptionError != "" || slices.ContainsFunc(h.Jobs, func(j engine.JobStatus) bool { return j.Error != "" })
}

// Health looks at the broker without waiting for anything durable.
func (svc *Service) Health() Health {
	full, percent := svc.DiskFull()
	h := Health{
		Writable: svc.Log.Err() == nil, Encryption: "off", Jobs: svc.Jobs.Statuses(),
		DiskUsedPct: float64(percent), DiskFull: full, Damaged: svc.store.Files.Damaged(),
	}
	if h.Undecryptable = svc.Keys.Undecryptable.Load(); h.Undecryptable > 0 {
		h.EncryptionError = svc.Keys.KeyError().Error()
	}
	if svc.Config.EncryptionKey != nil {
		if h.Encryption = "on"; h.Undecryptable > 0 {
			h.Encryption = "wrong_key"
		}
		return h
	}
	svc.Locked(func() {
		for _, q := range svc.State.Queues {
			if q.Options.EncryptionEnabled {
				h.Encryption = "plaintext"
			}
		}
	})
	return h
}
