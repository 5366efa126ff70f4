package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"queend/api/wire"
)

// The statuses of an ack. All but AckCompleted end the lease on the message's partition.
const (
	AckCompleted  AckStatus = "completed" // also completes the earlier messages of the partition
	AckFailed     AckStatus = "failed"    // redeliver, and charge the retry budget
	AckRetry      AckStatus = "retry"     // redeliver without a charge
	AckDeadLetter AckStatus = "dlq"       // make a dead letter immediately
)

// Ack returns an ack for m. group is the Group of the pop that delivered m.
func (m Message) Ack(group string, status AckStatus) Ack {
	return Ack{TransactionID: m.TransactionID, PartitionID: m.PartitionID, LeaseID: m.LeaseID, Group: group, Status: status}
}

// Ack sends one ack. If the broker rejects it, the error matches [ErrAckRejected].
func (c *Client) Ack(ctx context.Context, ack Ack) (Acked, error) {
	results, err := c.AckBatch(ctx, []Ack{ack})
	if len(results) == 0 {
		return Acked{}, err
	}
	return results[0], err
}

type ackBody struct {
	Group string `json:"consumerGroup,omitempty"`
	Acks  []Ack  `json:"acknowledgments"`
}

// AckBatch sends acks of one group and returns one result for each. If the broker rejects
// some, it still carries out the others, and AckBatch returns all results together with
// an error for the first rejection, which matches [ErrAckRejected]. If some acks need offloaded
// messages while the bucket fails, it matches [ErrUnavailable] instead, and those may be repeated.
func (c *Client) AckBatch(ctx context.Context, acks []Ack) ([]Acked, error) {
	if len(acks) == 0 {
		return nil, nil
	}
	// The broker recognizes a repeated completion (R27, R34). A repeated nack is rejected
	// although the first took effect, or is charged twice if it has no lease.
	repeatable := true
	body := &ackBody{acks[0].Group, slices.Clone(acks)}
	for i, ack := range acks {
		body.Acks[i].Group = "" // the broker would read it again for each
		if ack.Group != body.Group {
			return nil, errors.New("the acks of one batch must have the same group")
		}
		repeatable = repeatable && ack.LeaseID != "" && cmp.Or(ack.Status, AckCompleted) == AckCompleted
	}
	var out []Acked
	if err := c.exchange(ctx, repeatable, http.MethodPost, api("ack", "batch"), body, &out); err != nil {
		return nil, err
	}
	if len(out) != len(acks) {
		return nil, fmt.Errorf("the broker returned %d results for %d acks", len(out), len(acks))
	}
	return out, firstRejection(out)
}

func firstRejection(results []Acked) error {
	for _, result := range results {
		if strings.HasPrefix(result.Error, codeStorageUnavailable) {
			failure := &Error{Status: http.StatusServiceUnavailable, Code: codeStorageUnavailable, Text: result.Error}
			return fmt.Errorf("ack of %q: %w", result.TransactionID, failure)
		}
	}
	for _, result := range results {
		if !result.Success {
			rejection := &Error{Status: http.StatusOK, Code: codeRejectedAck, Text: result.Error}
			return fmt.Errorf("ack of %q: %w", result.TransactionID, rejection)
		}
	}
	return nil
}

// Extend makes a lease last for at least d from now, rounded up to seconds, and returns
// the number of partitions that it still holds. If there are none, the error matches
// [ErrLeaseLost].
func (c *Client) Extend(ctx context.Context, leaseID string, d time.Duration) (int, error) {
	if d < 0 {
		return 0, fmt.Errorf("%w: the extension is negative", ErrBadRequest)
	}
	body := map[string]int{"seconds": wholeSeconds(d)}
	switch out, err := post[wire.ExtendAnswer](ctx, c, true, api("lease", leaseID, "extend"), body); {
	case err != nil:
		return 0, err
	case out.Renewed == 0:
		return 0, &Error{Status: http.StatusOK, Text: textLeaseLost}
	default:
		return out.Renewed, nil
	}
}

// wholeSeconds rounds d up to at least one second. The result is at most 68 years, so that
// it fits an int on every system and can be converted back to a Duration.
func wholeSeconds(d time.Duration) int {
	return int((min(max(d, 1), math.MaxInt32*time.Second)-1)/time.Second) + 1
}

// Release ends a lease without charging the retry budget, so that its unacknowledged
// messages are delivered again. Releasing a lease that has ended is not an error.
func (c *Client) Release(ctx context.Context, leaseID string) error {
	_, err := c.ReleasePartitions(ctx, leaseID)
	return err
}

// ReleasePartitions is Release that returns the number of partitions that the lease held.
func (c *Client) ReleasePartitions(ctx context.Context, leaseID string) (int, error) {
	var out wire.ReleaseAnswer
	err := c.exchange(ctx, true, http.MethodDelete, api("lease", leaseID), nil, &out)
	return out.Released, err
}
