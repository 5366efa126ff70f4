package broker

import (
	"slices"
	"strings"

	"queend/internal/queue/consume"
)

// Texts that clients see, spelled out so that the tests notice when one changes.
const (
	errNoConsumer    = "consumer not found"
	errBadLease      = "invalid or expired lease"
	errPassed        = "already committed: the cursor moved past this message before this ack"
	errUnresolvable  = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
	errRejected      = "dlq rejected"
	errDelayStatus   = "delayMs applies to failed and retry"
	errDelayRange    = "delayMs must be between 0 and 7776000000 (90 days)"
	retriesExhausted = "Retries exhausted"
	deliveryLimit    = "delivery limit reached"
	reasonTooLarge   = "too_large"
)

// answers writes the results as words, one per item.
func answers(results []consume.AckResult) string {
	var out []string
	for _, r := range results {
		word := "ok"
		switch {
		case r.Error == errPassed:
			word = "passed"
		case r.Error == errUnresolvable:
			word = "ghost"
		case r.Error == errRejected:
			word = "rejected"
		case r.Error != "":
			word = r.Error
		case r.Noop:
			word = "noop"
		case r.DLQ:
			word = "dlq"
		case r.Dropped:
			word = "dropped"
		}
		if (r.Error == "") != r.Success {
			word += "!"
		}
		out = append(out, word)
	}
	// Runs of the same word are written once.
	return strings.Join(slices.Compact(out), " ")
}
