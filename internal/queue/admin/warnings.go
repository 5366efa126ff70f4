package admin

import "queend/internal/state"

// configWarnings explains where the options of a queue will not do what the request
// seems to expect (A10). before holds the options that the request replaces.
func (svc *Service) configWarnings(c *Configure, before, after *state.Options) []string {
	var warnings []string
	warn := func(applies bool, text string) {
		if applies {
			warnings = append(warnings, text)
		}
	}
	sent := c.sends
	noKey, defaults := after.EncryptionEnabled && svc.engine.Config.EncryptionKey == nil, state.DefaultOptions()
	warn(noKey && !svc.engine.Config.EncryptionRequired,
		"encryptionEnabled has no effect: no QUEEN_ENCRYPTION_KEY is configured, payloads are stored as plaintext")
	warn(noKey && svc.engine.Config.EncryptionRequired, "encryption is required but no key is configured: pushes fail")

	// SDKs send the defaults of these options with every request, which needs no warning.
	warn(sent("priority") && after.Priority != defaults.Priority, "priority has no effect except on discovery pops with byPriority=true: the option priorities orders the messages of a queue")
	warn(sent("maxSize") && after.MaxSize != defaults.MaxSize, "maxSize has no effect: maxMessages limits the backlog of a queue")
	retryDelayIgnored := svc.engine.Config.APIDefaults < 2 || after.RedeliveryDelayMS > 0
	warn(sent("retryDelay") && after.RetryDelay != defaults.RetryDelay && retryDelayIgnored, "retryDelay has no effect: redeliveryDelayMs delays retries")
	warn(sent("ttl") && after.TTL != defaults.TTL, "ttl has no effect: maxWaitTimeSeconds removes old messages, and ttlSeconds gives one message a lifetime")

	warn(!after.RetentionEnabled && after.RetentionSeconds > 0, "retentionSeconds has no effect without retentionEnabled")
	warn(!after.RetentionEnabled && after.CompletedRetentionSeconds > 0, "completedRetentionSeconds has no effect without retentionEnabled")
	warn(after.RetentionEnabled && !retains(after), "retentionEnabled has no effect without retentionSeconds or completedRetentionSeconds")
	warn(after.RedeliveryDelayMaxMS > 0 && after.RedeliveryDelayMS == 0, "redeliveryDelayMaxMs has no effect without redeliveryDelayMs")
	warn(after.OffloadAfterSeconds > 0 && svc.engine.Bucket == nil, "offloadAfterSeconds has no effect: no QUEEN_OBJECT_URL is configured, messages stay on the disk")
	warn(after.PartitionIdleSeconds > 0 && svc.engine.Config.CleanupOff,
		"partitionIdleSeconds has no effect: QUEEN_PARTITION_CLEANUP_ENABLED is false")
	warn(sent("partitionIdleSeconds") && after.PartitionIdleSeconds > 0 && keepsMessages(after),
		"partitionIdleSeconds removes only empty partitions: without retention, consumed messages stay in them")
	warn(after.DropOldest && !after.Limited(), "overflow has no effect without maxMessages or maxBytes")
	warn(sent("deadLetterQueue") && !after.DeadLetterQueue && after.DLQAfterMaxRetries,
		"deadLetterQueue false has no effect while dlqAfterMaxRetries is true")
	warn(sent("dlqAfterMaxRetries") && !after.DLQAfterMaxRetries && after.DeadLetterQueue,
		"dlqAfterMaxRetries false has no effect while deadLetterQueue is true")
	if after.Parallel {
		q := svc.state.Queue(c.Tenant, c.Queue)
		inUse := q != nil && q.HasActiveGroup()
		warn(inUse && !before.Parallel && !before.AckIndividually, "workers must now ack each job, not only the last")
		warn(inUse && !before.Parallel,
			"messages without a partition now have no order, so streams and positions cannot use them")
		const ordered = " applies only to ordered partitions: each job has its own acks and retries"
		warn(sent("retryScope") && !after.RetryPerMessage, `retryScope "partition"`+ordered)
		warn(sent("ackMode") && !after.AckIndividually, `ackMode "cumulative"`+ordered)
	}

	if !c.Merge {
		const remedy = `: configure replaces all options unless "mode" is "merge"`
		warn(before.EncryptionEnabled && !after.EncryptionEnabled, "encryptionEnabled is now off"+remedy)
		warn(retains(before) && !retains(after), "retention is now off (retentionEnabled, retentionSeconds, completedRetentionSeconds)"+remedy)
		warn(before.MaxWaitTimeSeconds > 0 && after.MaxWaitTimeSeconds == 0, "maxWaitTimeSeconds is now off"+remedy)
		warn(before.OffloadAfterSeconds > 0 && after.OffloadAfterSeconds == 0, "offloadAfterSeconds is now off"+remedy)
		warn(after.Parallel && !sent("delivery") && c.Preset == "",
			`delivery stays "parallel": send "ordered" to change it`)
		warn(before.PartitionIdleSeconds > 0 && after.PartitionIdleSeconds == 0,
			"partitionIdleSeconds is now the default"+remedy)
		warn(before.Priorities && !after.Priorities, "priorities is now off"+remedy)
		warn(before.FileExpired && !after.FileExpired, "onExpiry is now drop"+remedy)
		warn(before.OnFailure != "" && after.OnFailure == "", "onFailure is now off"+remedy)
		warn(before.AckIndividually && !after.AckIndividually, "ackMode is now cumulative"+remedy)
		warn(before.RedeliveryJitterPercent > 0 && after.RedeliveryJitterPercent == 0, "redeliveryJitterPercent is now off"+remedy)
		warn(before.Limited() && !after.Limited(), "the backlog is no longer limited (maxMessages, maxBytes)"+remedy)
		warn(before.DeadLetterRetentionSeconds > 0 && after.DeadLetterRetentionSeconds == 0, "deadLetterRetentionSeconds is now off"+remedy)
	}
	return warnings
}

// keepsMessages reports whether no message is ever removed for its age.
func keepsMessages(o *state.Options) bool { return state.RetentionOf(o) == state.RetentionLimits{} }

// retains reports whether one of the two rules that retentionEnabled gates is in force.
func retains(o *state.Options) bool {
	return o.RetentionEnabled && (o.RetentionSeconds > 0 || o.CompletedRetentionSeconds > 0)
}
