package config

import "cmp"

// maxEphemeralLength bounds the time that one request takes to count or drop the messages of a queue.
const maxEphemeralLength = 1_000_000

// ephemeralSettings lists the variables of ephemeral queues.
var ephemeralSettings = []Setting{
	{Name: "QUEEN_EPHEMERAL_MAX_BYTES", Default: "268435456", Effect: "memory of all ephemeral queues together, in bytes, at least 65536",
		set: number(1<<16, func(c *Config) *int64 { return &c.Broker.Ephemeral.MaxBytes })},
	{Name: "QUEEN_EPHEMERAL_MAX_QUEUES", Default: "100000", Effect: "ephemeral queues of all tenants",
		set: between(1, 1<<30, func(c *Config) *int { return &c.Broker.Ephemeral.MaxQueues })},
	{Name: "QUEEN_EPHEMERAL_QUEUE_MAX_BYTES", Default: "16777216", Effect: "default and ceiling of an ephemeral queue's maxBytes",
		set: number(1, func(c *Config) *int64 { return &c.Broker.Ephemeral.QueueMaxBytes })},
	{Name: "QUEEN_EPHEMERAL_QUEUE_MAX_LENGTH", Default: "10000", Effect: "default and ceiling of its maxLength, at most 1000000",
		set: between(1, maxEphemeralLength, func(c *Config) *int64 { return &c.Broker.Ephemeral.QueueMaxLength })},
	{Name: "QUEEN_EPHEMERAL_LEASE_S", Default: "30", Effect: "default of its leaseSeconds, at most a day",
		set: between(1, 24*3600, func(c *Config) *int64 { return &c.Broker.Ephemeral.LeaseSeconds })},
	{Name: "QUEEN_EPHEMERAL_RETRY_LIMIT", Default: "5", Effect: "default of its retryLimit",
		set: number(1, func(c *Config) *int64 { return &c.Broker.Ephemeral.RetryLimit })},
	{Name: "QUEEN_EPHEMERAL_POP_MAX_BYTES", Default: "16777216", Effect: "payload bytes of one ephemeral pop, which always gets at least one message",
		set: number(1, func(c *Config) *int64 { return &c.Broker.Ephemeral.PopMaxBytes })},
	{Name: "QUEEN_EPHEMERAL_IMPLICIT_IDLE_S", Default: "300", Effect: "how long an empty ephemeral queue without a declaration stays unused, in s; 0 means forever",
		set: secondsOrNever(func(c *Config) *int64 { return &c.Broker.Ephemeral.ImplicitIdleSeconds })},
	{Name: "QUEEN_EPHEMERAL_IMPLICIT_TTL_S", Default: "600", Effect: "the same for one that has messages",
		set: secondsOrNever(func(c *Config) *int64 { return &c.Broker.Ephemeral.ImplicitTTLSeconds })},
	{Name: "QUEEN_EPHEMERAL_RATE", Default: "0", Effect: "ephemeral messages pushed per second and tenant; 0 means no limit",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.Ephemeral.Rate.PerSecond })},
	{Name: "QUEEN_EPHEMERAL_BURST", Default: "0", Effect: "such messages that may come at once; 0 means twice the rate",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.Ephemeral.Rate.Burst })},
}

// secondsOrNever stores 0 as -1, because the broker takes 0 for its default.
func secondsOrNever(field func(*Config) *int64) func(*Config, string) error {
	parse := between(0, maxHorizon, field)
	return func(c *Config, text string) error {
		err := parse(c, text)
		*field(c) = cmp.Or(*field(c), -1)
		return err
	}
}
