package remote

import (
	"fmt"

	"queend/api/wire"
	"queend/client"
	"queend/internal/queue/where"
	"queend/internal/state"
)

// suggestion is a command for the user to paste.
type suggestion struct {
	Purpose string `json:"purpose"`
	Command string `json:"command"`
}

// advisor turns the findings about one group into commands.
type advisor struct {
	r *Remote
	client.Subscription
	options options // of the queue
	where   string  // the filter of the group
}

// commandsFor returns the commands that fix a finding. Where only a change to the workers
// can, it returns one that shows more. None has -yes, so those that destroy still ask.
func (a advisor) commandsFor(f *client.Finding) []suggestion {
	partition := wire.OrZero(f.Partition)
	workers := suggestion{"To see the group's workers", a.r.commandLine("workers", []string{"-group", a.Group}, a.Queue)}
	switch f.Cause {
	case "healthy":
		return []suggestion{}
	case "pop_maintenance":
		return []suggestion{{"To turn it off", a.r.commandLine("maintenance", []string{"-pop", "off"})}}
	case "push_maintenance":
		return []suggestion{{"To turn it off", a.r.commandLine("maintenance", []string{"-push", "off"})}}
	case "memory":
		return []suggestion{
			{"To see which queues have many partitions", a.r.commandLine("queues", nil)},
			{"To see which have many timers", a.r.commandLine("timer list", nil)},
			{"To see the dead letters of this queue", a.r.commandLine("dlq list", nil, a.Queue)},
		}
	case "paused":
		return []suggestion{a.onGroup("To resume it", "resume")}
	case "undecryptable":
		return []suggestion{a.skipAt(f, "If the key is lost for good, to give up on the first of them")}
	case "damaged":
		if _, pooled := state.JobPool(partition); pooled && a.options.parallel() {
			return []suggestion{a.skipAt(f, "To give up on that job")} // a seek would move all others too
		}
		return []suggestion{
			a.skipAt(f, "To give up on the first damaged message"),
			a.onGroup("To give up on all messages that wait in that partition", "seek", "-partition", partition,
				"-to", "end"),
		}
	case "storage_unavailable":
		return []suggestion{{"To see the error of the bucket", a.r.commandLine("health", nil)}}
	case "message_failing":
		return []suggestion{a.skip(f)}
	case "message_unacked":
		if a.options.number("maxDeliveries") > 0 {
			return []suggestion{a.skip(f)}
		}
		limit := a.configure("If its worker crashes or hangs, to give up after 5 such deliveries", "maxDeliveries=5")
		return []suggestion{a.skip(f), limit}
	case "leases_expiring":
		longer := fmt.Sprint("leaseTime=", max(2*a.options.number("leaseTime"), 120))
		return []suggestion{a.configure("To give more time to workers that send no leaseSeconds", longer), workers}
	case "jobs_failing", "job_unacked":
		if f.Offset != nil {
			return []suggestion{a.skipAt(f, "To skip the job into the dead letters", "-dead-letter")}
		}
	case "job_running":
		if a.options.number("maxRunSeconds") > 0 {
			return []suggestion{workers}
		}
		hours := runLimitHours(f)
		purpose := fmt.Sprintf("If no job needs %dh, to fail and retry those that run longer", hours)
		return []suggestion{workers, a.configure(purpose, fmt.Sprintf("maxRunSeconds=%dh", hours))}
	case "lease_held":
		return []suggestion{{"To release the lease", a.r.commandLine("release", nil, f.LeaseID)}}
	case "no_worker", "partition_not_polled", "workers_behind":
		return []suggestion{workers}
	case "outranked":
		return []suggestion{a.partitions(), workers}
	case "started_late":
		return []suggestion{a.onGroup("To deliver all stored messages", "seek", "-to", "beginning")}
	case "filtered":
		return []suggestion{{"To see the messages that match", a.r.commandLine("search", []string{"-where", a.where}, a.Queue)}}
	case "queue_full":
		args := []string{a.Queue}
		for _, name := range []string{"maxMessages", "maxBytes"} {
			if limit := a.options.number(name); limit > 0 {
				args = append(args, fmt.Sprint(name, "=", 2*limit))
			}
		}
		return []suggestion{
			{"To double its room", a.r.commandLine("queue configure", nil, args...)},
			{"To find the slowest group", a.r.commandLine("groups", []string{"-queue", a.Queue})},
		}
	case "removed_unconsumed", "no_bucket":
		return []suggestion{a.r.showOptions(a.Queue)}
	case "immediate_retries":
		return []suggestion{
			a.configure("To wait longer and longer between retries", "redeliveryDelayMs=10000", "redeliveryDelayMaxMs=300000"),
			{"To see the dead letters", a.r.commandLine("dlq list", []string{"-group", a.Group}, a.Queue)},
		}
	case "retry_delay":
		// A seek to where the group is ends the delay.
		return []suggestion{a.onGroup("To retry now", "seek", "-partition", partition, "-offset", offsetOf(f))}
	case "key_paused":
		if f.Key != nil {
			return []suggestion{a.onGroup("To resume the key", "resume", "-key", *f.Key)}
		}
	case "rate_limited", "concurrency_limited":
		return []suggestion{a.onGroup("To see the keys", "keys"), a.onGroup("To see the limits", "flow")}
	case "delayed":
		return []suggestion{a.configure("To deliver without the delay", "delayedProcessing=0")}
	case "window":
		return []suggestion{a.configure("To deliver without the window", "windowBuffer=0")}
	}
	return []suggestion{a.partitions()}
}

// runLimitHours returns more than twice the length of a finding's lease. The limit applies to live leases too, so a
// fixed one could fail the job as soon as the command is pasted.
func runLimitHours(f *client.Finding) int64 {
	if f.Since == 0 || f.Until == 0 {
		return 24
	}
	return int64(2*f.Until.Time().Sub(f.Since.Time()).Hours()) + 1
}

// skip suggests to dead-letter the message of a finding. Only the group's next message can be
// skipped, and a finding has the transaction id only of that one.
func (a advisor) skip(f *client.Finding) suggestion {
	if f.TransactionID == "" {
		return a.partitions()
	}
	return a.skipAt(f, "To skip the message into the dead letters", "-dead-letter")
}

// skipAt names the offset, so that the command does nothing if it is pasted after the group
// has moved on.
func (a advisor) skipAt(f *client.Finding, purpose string, flags ...string) suggestion {
	flags = append([]string{"-offset", offsetOf(f)}, flags...)
	return suggestion{purpose, a.r.commandLine("group skip", flags, a.Group, a.Queue, wire.OrZero(f.Partition))}
}

func (a advisor) partitions() suggestion { return a.onGroup("To see the partitions", "show") }

func (a advisor) onGroup(purpose, subcommand string, flags ...string) suggestion {
	return suggestion{purpose, a.r.commandLine("group "+subcommand, flags, a.Group, a.Queue)}
}

func (a advisor) configure(purpose string, options ...string) suggestion {
	return suggestion{purpose, a.r.commandLine("queue configure", nil, append([]string{a.Queue}, options...)...)}
}

// filterArgument returns a group's filter as a value of -where: its text if that means the same, or else its list form.
func filterArgument(g *client.Group) string {
	text, textErr := where.Parse(g.Where, anyFilter)
	list, listErr := where.Parse(string(g.WhereConditions), anyFilter)
	if textErr == nil && listErr == nil && text != nil && list != nil && text.Canonical() == list.Canonical() {
		return g.Where
	}
	return string(g.WhereConditions)
}

// offsetOf returns "" for a finding without an offset, which makes a command refuse to run.
func offsetOf(f *client.Finding) string {
	if f.Offset == nil {
		return ""
	}
	return fmt.Sprint(*f.Offset)
}
