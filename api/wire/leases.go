package wire

// AckStatus is the outcome that an ack reports.
type AckStatus string

// AckBody reports the outcome of one message.
type AckBody struct {
	TransactionID string    `json:"transactionId"`
	PartitionID   string    `json:"partitionId"`
	LeaseID       string    `json:"leaseId,omitempty"`
	Group         string    `json:"consumerGroup,omitempty"`
	Status        AckStatus `json:"status,omitempty"`  // empty means "completed"
	Error         string    `json:"error,omitempty"`   // kept in a dead letter; needs a Status
	DelayMs       int64     `json:"delayMs,omitempty"` // delays the redelivery after "failed" or "retry"

	// RetryLimit replaces the queue's retryLimit for this failure. It needs the Status "failed".
	RetryLimit *int `json:"retryLimit,omitempty"`

	// Result is up to 256 KiB of JSON for [Job]. It needs the Status "completed" and a LeaseID. If the
	// broker refuses a result, it carries out no ack of that request.
	Result JSONText `json:"result,omitempty" schema:"any"`
}

// ExtendAnswer is the result of extending a lease. It has the new expiry under three names.
type ExtendAnswer struct {
	LeaseID        string `json:"leaseId"`
	Success        bool   `json:"success"`
	Renewed        int    `json:"renewed"`
	NewExpiresAt   string `json:"newExpiresAt" schema:"time or null"`
	ExpiresAt      string `json:"expiresAt" schema:"time or null"`
	LeaseExpiresAt string `json:"lease_expires_at" schema:"time or null"`

	Lost      []string              `json:"lostPartitionIds,omitempty"`
	Cancelled []CancelledUnderLease `json:"cancelled,omitempty"`
}

// CancelledUnderLease is a running job whose worker should stop.
type CancelledUnderLease struct {
	TransactionID string `json:"transactionId"`
	PartitionID   string `json:"partitionId" schema:"uuid"`
}
