package config

// The upper bounds of these settings keep their products, and their sums with a timestamp, far from
// overflowing.
const (
	maxOpsPerCall  = 1 << 16
	maxKeysPerCall = 4096
	maxValueBytes  = 64 * mebi
	maxCallRate    = 1 << 29 // its default burst is twice as high, and must fit into 32 bits
	maxHorizon     = 100 * 365 * 24 * 3600
	maxAttempts    = 1000
)

// keyedSettings lists the variables of the key-value store, locks and timers.
var keyedSettings = []Setting{
	{Name: "QUEEN_KV_MAX_MB", Default: "1024", Effect: "size of the key-value store at which it stops growing, in MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.KVMaxBytes })},
	{Name: "QUEEN_KV_MAX_OPS_PER_CALL", Default: "256", Effect: "operations in one key-value call, at most 65536",
		set: between(1, maxOpsPerCall, func(c *Config) *int { return &c.Broker.KVMaxOps })},
	{Name: "QUEEN_KV_MAX_KEYS_PER_CALL", Default: "1024", Effect: "keys that one key-value call may name, at most 4096",
		set: between(1, maxKeysPerCall, func(c *Config) *int { return &c.Broker.KVMaxKeys })},
	{Name: "QUEEN_KV_MAX_VALUE_BYTES", Default: "65536", Effect: "largest value of a key, in bytes, at most 64 MiB",
		set: between(1, maxValueBytes, func(c *Config) *int { return &c.Broker.KVMaxValueBytes })},
	{Name: "QUEEN_KV_READ_RATE", Default: "0", Effect: "key-value reads per second and tenant; 0 means no limit",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVReadRate.PerSecond })},
	{Name: "QUEEN_KV_READ_BURST", Default: "0", Effect: "such reads that may come at once; 0 means twice the rate",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVReadRate.Burst })},
	{Name: "QUEEN_KV_WRITE_RATE", Default: "0", Effect: "writes of keys, locks and timers per second and tenant; 0 means no limit",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVWriteRate.PerSecond })},
	{Name: "QUEEN_KV_WRITE_BURST", Default: "0", Effect: "such writes that may come at once; 0 means twice the rate",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVWriteRate.Burst })},
	{Name: "QUEEN_KV_TXN_WRITE_RATE", Default: "0", Effect: "transactions that write keys, per second and tenant; 0 means no limit",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVTxnWriteRate.PerSecond })},
	{Name: "QUEEN_KV_TXN_WRITE_BURST", Default: "0", Effect: "such transactions that may come at once; 0 means twice the rate",
		set: between(0, maxCallRate, func(c *Config) *int { return &c.Broker.KVTxnWriteRate.Burst })},
	{Name: "QUEEN_TIMERS_MAX_HORIZON_S", Default: "7776000", Effect: "longest delay of a timer, in s, at most 100 years",
		set: between(1, maxHorizon, func(c *Config) *int64 { return &c.Broker.TimersHorizonSeconds })},
	{Name: "QUEEN_TIMERS_MAX_PAYLOAD_BYTES", Default: "1048576", Effect: "largest payload of a timer, in bytes, at most 64 MiB",
		set: between(1, maxValueBytes, func(c *Config) *int { return &c.Broker.TimersMaxPayloadBytes })},
	{Name: "QUEEN_TIMERS_MAX_OPS_PER_CALL", Default: "256", Effect: "operations in one timer call, at most 65536",
		set: between(1, maxOpsPerCall, func(c *Config) *int { return &c.Broker.TimersMaxOps })},
	{Name: "QUEEN_SKIP_SLEEPS", Default: "false", Effect: "for tests: every sleep of a job is over at once",
		set: toggle(func(c *Config) *bool { return &c.Broker.SkipSleeps })},
	{Name: "QUEEN_SWEEPER_MAX_ATTEMPTS", Default: "5", Effect: "failed attempts to fire after which a timer becomes a dead letter, at most 1000",
		set: between(1, maxAttempts, func(c *Config) *int64 { return &c.Broker.TimersMaxAttempts })},
}
