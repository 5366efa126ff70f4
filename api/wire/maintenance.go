package wire

import "encoding/json"

// MaintenancePage is the state of the two maintenance switches.
type MaintenancePage struct {
	MaintenanceMode    bool        `json:"maintenanceMode"` // pushes are buffered
	PopMaintenanceMode bool        `json:"popMaintenanceMode"`
	BufferedMessages   int64       `json:"bufferedMessages"`
	Healthy            bool        `json:"bufferHealthy"`
	Stats              BufferStats `json:"bufferStats"`
	Held               bool        `json:"held,omitempty"` // retention and timers wait after a restore
}

// BufferStats describes the maintenance spool.
type BufferStats struct {
	Pending int64       `json:"pendingCount"`
	Failed  int64       `json:"failedCount"`
	Healthy bool        `json:"dbHealthy"`
	Files   FailedFiles `json:"failedFiles"`
}

// FailedFiles counts the spool records that were set aside.
type FailedFiles struct {
	Count      int64   `json:"count"`
	TotalBytes int64   `json:"totalBytes"`
	TotalMB    Rounded `json:"totalMB"`
	Failovers  int64   `json:"failoverCount"`
	QoS0       int64   `json:"qos0Count"` // always 0: this broker has no such class of messages
}

// SetAsideRecord is a push that was buffered during maintenance, and then could not be stored. A damaged one
// has only ID, Bytes and Raw.
type SetAsideRecord struct {
	ID            string `json:"id"`
	Bytes         int64  `json:"bytes"`
	Damaged       bool   `json:"damaged"`
	Tenant        string `json:"tenant,omitempty"`
	Queue         string `json:"queue,omitempty"`
	Partition     string `json:"partition,omitempty"`
	MessageID     string `json:"messageId,omitempty"`
	TransactionID string `json:"transactionId,omitempty"`
	TraceID       string `json:"traceId,omitempty"`
	Producer      string `json:"producerSub,omitempty"`
	Priority      int64  `json:"priority,omitempty"`
	TTLSeconds    int64  `json:"ttlSeconds,omitempty"`
	Encrypted     bool   `json:"encrypted,omitempty"` // no key decrypts the payload

	// These are set only if payloads were asked for.
	Headers json.RawMessage `json:"headers,omitempty"`
	Payload json.RawMessage `json:"payload,omitempty"`
	Raw     string          `json:"raw,omitempty"` // of a damaged record, in base64
}

// SetAsidePage is one page of the records that were set aside.
type SetAsidePage struct {
	Records   []SetAsideRecord `json:"records"`
	NextAfter *string          `json:"nextAfter"`
}

// SetAsideCleared is the result of deleting such records.
type SetAsideCleared struct {
	Deleted int64 `json:"deleted"`
}

// HoldReleased is the result of ending the hold after a restore.
type HoldReleased struct {
	Released bool `json:"released"`
}
