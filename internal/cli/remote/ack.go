package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const ackDescription = `Reports the outcome of messages. Without arguments it reads them from the standard
input, as pop -json prints them:

  queend pop -json orders | queend ack

Otherwise it finds them by their transaction ids in one partition of QUEUE.
Completing a message also completes the earlier messages of its partition. Exits
with 1 if the broker rejects an ack.`

// ackOptions holds the flags of ack. The ack holds those that describe every ack.
type ackOptions struct {
	*Remote
	ack               client.Ack
	status, partition string
	delay             time.Duration
}

func AckCommand(c *command.Console) *cli.Command {
	a := &ackOptions{status: string(client.AckCompleted)}
	a.Remote = New(c, "ack", "[QUEUE ID...]", "complete, fail or dead-letter messages", ackDescription)
	a.StringFlag(&a.status, "status", "completed, failed, retry (without charging the retry budget) or dlq")
	a.StringFlag(&a.ack.Error, "error", "the `TEXT` that a dead letter keeps")
	a.SpanFlag(&a.delay, "delay", "after failed or retry, wait this `SPAN` before the next delivery")
	a.StringFlag(&a.partition, "partition", "the partition or pool of the ids (default: Default)")
	a.StringFlag(&a.ack.Group, "group", "the group of the ids (default: the queue's own group)")
	a.StringFlag(&a.ack.LeaseID, "lease", "the lease `ID` that pop printed")
	return a.Action(0, math.MaxInt, a.run)
}

func (a *ackOptions) run() int {
	if err := a.check(); err != nil {
		return a.UsageError(err)
	}
	a.ack.Status, a.ack.DelayMs = client.AckStatus(a.status), a.delay.Milliseconds()
	source := a.fromInput
	if len(a.Args) > 0 {
		source = a.fromArguments
	}
	acks, err := source()
	if err != nil {
		return a.Failed(err)
	}
	if len(acks) == 0 {
		a.Note("the standard input has no messages")
		return exit.Empty
	}
	// All acks go in one request, because a failure ends the lease for those after it.
	results, err := Request(a.Remote, a.AckBatch, acks)
	if err != nil && !errors.Is(err, client.ErrAckRejected) {
		return a.Failed(err)
	}
	return a.report(results)
}

func (a *ackOptions) check() error {
	switch fromInput := len(a.Args) == 0; {
	case len(a.Args) == 1:
		return errors.New("name the transaction id of a message after the queue")
	case fromInput && a.Interactive:
		return errors.New("name a queue and a transaction id, or pipe the output of pop -json into this command")
	case fromInput && a.partition+a.ack.Group+a.ack.LeaseID != "":
		return errors.New("-partition, -group and -lease are for ids; a message in the standard input names its own")
	case a.delay > 0 && a.status != "failed" && a.status != "retry":
		return errors.New("-delay needs -status failed or retry")
	}
	return cmp.Or(a.NotEmpty("status", "partition", "group", "lease"), command.OneOf("status", a.status, "completed", "failed", "retry", "dlq"))
}

// fromInput reads all messages before any is acknowledged.
func (a *ackOptions) fromInput() (acks []client.Ack, err error) {
	for value, err := range command.SplitArrays(command.JSONValues(a.Stdin)) {
		if errors.Is(err, command.ErrNotJSON) {
			return nil, fmt.Errorf("%w; pipe the output of pop -json into this command", err)
		} else if err != nil {
			return nil, err
		}
		var m struct{ TransactionID, PartitionID, LeaseID, ConsumerGroup string }
		if json.Unmarshal(value.Data, &m) != nil || m.TransactionID == "" || m.PartitionID == "" || m.ConsumerGroup == "" {
			return nil, fmt.Errorf("%s is not a message of pop -json, which has transactionId, partitionId and consumerGroup", value.Location())
		}
		ack := a.ack
		ack.TransactionID, ack.PartitionID, ack.LeaseID, ack.Group = m.TransactionID, m.PartitionID, m.LeaseID, m.ConsumerGroup
		acks = append(acks, ack)
	}
	return acks, nil
}

func (a *ackOptions) fromArguments() (acks []client.Ack, err error) {
	queue, partition := a.Arg(0), cmp.Or(a.partition, "Default")
	// An ack without a lease would register a misspelled group.
	if a.ack.Group != "" {
		if _, err := a.findSubscription(client.Subscription{Queue: queue, Group: a.ack.Group}); err != nil {
			return nil, err
		}
	}
	// An ack needs the id of the partition, which comes with any of its messages.
	newest, err := Read(a.Remote, func(ctx context.Context) ([]client.Message, error) { return a.Messages(ctx, queue, partition, "", 1) })
	if err != nil {
		return nil, err
	}
	if len(newest) == 0 {
		return nil, errors.New(cmp.Or(a.missing(queue, partition), fmt.Sprintf("partition %q of queue %q has no messages", partition, queue)))
	}
	isPool, err := a.namesPool(queue, partition)
	if err != nil {
		return nil, err
	}
	for _, id := range a.Args[1:] {
		ack := a.ack
		ack.TransactionID, ack.PartitionID = id, newest[0].PartitionID
		if isPool {
			if err := a.locateJob(&ack, queue, partition); err != nil {
				return nil, err
			}
		}
		acks = append(acks, ack)
	}
	return acks, nil
}

// locateJob directs an ack to the partition of a pool that has its job, and prefers one that is not finished. If none
// has it, the broker rejects the ack.
func (a *ackOptions) locateJob(ack *client.Ack, queue, pool string) error {
	search := client.Search{Queue: queue, Partition: pool, TransactionID: ack.TransactionID, Group: ack.Group}
	for {
		page, err := Request(a.Remote, a.Search, search)
		for _, m := range page.Messages {
			ack.PartitionID = m.PartitionID
			if m.Status == "pending" || m.Status == "processing" {
				return nil
			}
		}
		if err != nil || page.NextAfter == "" {
			return err
		}
		search.After = page.NextAfter
	}
}

func (a *ackOptions) report(results []client.Acked) int {
	var rejected, deadLetters int
	for _, res := range results {
		if !res.Success {
			rejected++
			a.Note("%q: rejected: %s", res.TransactionID, res.Error)
		}
		if res.DeadLetter {
			deadLetters++
		}
		if a.JSON {
			a.PrintJSON(map[string]any{
				"transactionId": res.TransactionID, "success": res.Success, "error": res.Error,
				"leaseReleased": res.LeaseReleased, "dlq": res.DeadLetter, "dropped": res.Dropped, "noop": res.Noop,
			})
		}
	}
	if !a.JSON {
		a.Printf("%d acknowledged, %d rejected, %s\n",
			len(results)-rejected, rejected, command.Count(deadLetters, "dead letter"))
	}
	if rejected > 0 {
		return exit.Failure
	}
	return exit.OK
}
