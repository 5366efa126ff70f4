package config

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"queend/api"
	"queend/log"
)

// Setting is one environment variable: its name, default and effect as -help
// and the documentation print them, and how its text is taken.
type Setting struct {
	Name    string
	Default string
	Effect  string
	Secret  bool // masked when shown, and can be read from the file in name_FILE
	Path    bool // names a file or directory; see choosePath
	blank   bool // a blank value is one, and not the default
	set     func(c *Config, text string) error
}

// errNumber marks a bad number: the default stands, with a warning.
type errNumber struct{ text string }

func (e errNumber) Error() string { return fmt.Sprintf("%q is not a number in its range", e.text) }

// number takes a whole number of at least low.
func number(low int64, field func(*Config) *int64) func(*Config, string) error {
	return scaled(low, 1, field)
}

// scaled takes a whole number of at least low and stores it times unit.
func scaled(low, unit int64, field func(*Config) *int64) func(*Config, string) error {
	return func(c *Config, text string) error {
		n, ok := wholeNumber(text)
		if !ok || n < low || n > (1<<62)/unit {
			return errNumber{text}
		}
		*field(c) = n * unit
		return nil
	}
}

// toggle takes true/false, 1/0, yes/no, on/off in any case.
func toggle(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, text string) error {
		switch strings.ToLower(text) {
		case "true", "1", "yes", "on":
			*field(c) = true
		case "false", "0", "no", "off":
			*field(c) = false
		default:
			return fmt.Errorf("%q is not a boolean (true/false, 1/0, yes/no, on/off)", text)
		}
		return nil
	}
}

func text(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, value string) error {
		*field(c) = value
		return nil
	}
}

// ignored accepts a variable of the original server that has no meaning here.
func ignored(why string) func(*Config, string) error {
	return func(c *Config, _ string) error {
		c.Notices = append(c.Notices, why)
		return nil
	}
}

const mebi = 1 << 20

const defaultPort = "6632"

// settings lists every variable, in the order -help prints them.
var settings = []Setting{
	{Name: "PORT", Default: defaultPort, Effect: "TCP port of the HTTP API",
		set: number(0, func(c *Config) *int64 { return &c.Port })},
	{Name: "QUEEN_BIND_ADDR", Default: "0.0.0.0", Effect: "address to listen on, without a port", set: setBind},
	{Name: "QUEEN_DATA_DIR", Default: "./queen-data", Effect: "data directory; the flag -data wins", Path: true,
		set: text(func(c *Config) *string { return &c.Broker.Dir })},
	{Name: "QUEEN_FSYNC", Default: "always", Effect: "when an answered write is on disk: always, interval:<ms>, never", set: setFsync},
	{Name: "QUEEN_MAX_BODY_BYTES", Default: "67108864", Effect: "largest request body, bytes; 413 above",
		set: number(1, func(c *Config) *int64 { return &c.MaxBodyBytes })},
	{Name: "DEFAULT_TIMEOUT", Default: "30000", Effect: "default long-poll time of a pop, ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DefaultTimeoutMS })},
	{Name: "POP_DEFAULT_TIMEOUT_MS", Default: "", Effect: "older name of DEFAULT_TIMEOUT, which wins",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DefaultTimeoutMS })},
	{Name: "QUEEN_STMT_TIMEOUT_MS", Default: "30000", Effect: "deadline of ack, extend and transaction, ms",
		set: number(1, func(c *Config) *int64 { return &c.StatementMS })},
	{Name: "QUEEN_POP_REPLY_MARGIN_MS", Default: "50", Effect: "an empty long poll is answered this much before its time, ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.ReplyMarginMS })},
	{Name: "QUEEN_POP_MAX_BYTES", Default: "", Effect: "payload bytes of one pop answer; QUEEN_MAX_BODY_BYTES when unset",
		set: number(1, func(c *Config) *int64 { return &c.Broker.PopMaxBytes })},
	{Name: "DEFAULT_SUBSCRIPTION_MODE", Default: "new", Effect: "where a new group begins: new or all", set: setMode},
	{Name: "QUEEN_HOTLIST", Default: "on", Effect: "off: windowBuffer waits for a quiet period",
		set: toggle(func(c *Config) *bool { return &c.hotlist })},
	{Name: "QUEEN_HOTLIST_WINDOW_BATCH", Default: "100", Effect: "messages that end a window early",
		set: number(1, func(c *Config) *int64 { return &c.Broker.WindowBatch })},
	{Name: "QUEEN_POP_AUTOPILOT", Default: "on", Effect: "on, off or shadow", set: setAutopilot},
	{Name: "QUEEN_POP_AUTOPILOT_BATCH", Default: "100", Effect: "accepted; a cold group's batch is 100", set: ignored("")},
	{Name: "RETENTION_INTERVAL", Default: "5000", Effect: "retention cycle, ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.RetentionMS })},
	{Name: "PARTITION_CLEANUP_DAYS", Default: "30", Effect: "idle empty partitions older than this are deleted",
		set: number(1, func(c *Config) *int64 { return &c.Broker.CleanupDays })},
	{Name: "QUEEN_PARTITION_CLEANUP_ENABLED", Default: "true", Effect: "delete idle empty partitions",
		set: toggle(func(c *Config) *bool { return &c.cleanup })},
	{Name: "QUEEN_TXN_WINDOW_MIN_S", Default: "900", Effect: "a transaction id stays resolvable for acks at least this long, s",
		set: number(1, func(c *Config) *int64 { return &c.Broker.TxnWindowSeconds })},
	{Name: "QUEEN_DEDUP_CACHE", Default: "on", Effect: "off: the smallest cache; verdicts are the same",
		set: toggle(func(c *Config) *bool { return &c.dedupOn })},
	{Name: "QUEEN_DEDUP_CACHE_MB", Default: "512", Effect: "memory for ids and filters of stored messages, MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.DedupCacheBytes })},
	{Name: "QUEEN_ENTRY_MAX_BYTES", Default: "100663296", Effect: "largest push to one partition, bytes",
		set: number(1, func(c *Config) *int64 { return &c.Broker.EntryMaxBytes })},
	{Name: "QUEEN_TAIL_MB", Default: "64", Effect: "messages kept in memory until they are in segments, MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.TailBytes })},
	{Name: "QUEEN_SEGMENT_BYTES", Default: "67108864", Effect: "largest merged segment file, bytes",
		set: number(1<<16, func(c *Config) *int64 { return &c.Broker.SegmentBytes })},
	{Name: "QUEEN_ZSTD_LEVEL", Default: "1", Effect: "compression level, 1 (fastest) to 4", set: setLevel},
	{Name: "QUEEN_SEAL_AGE_S", Default: "600", Effect: "age at which the tail is written to segments, s",
		set: number(1, func(c *Config) *int64 { return &c.Broker.SealAgeSeconds })},
	{Name: "QUEEN_CHECKPOINT_MB", Default: "128", Effect: "log bytes after which a checkpoint is cut, MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.CheckpointBytes })},
	{Name: "QUEEN_CHECKPOINT_S", Default: "30", Effect: "time after which a checkpoint is cut, s",
		set: number(1, func(c *Config) *int64 { return &c.Broker.CheckpointSeconds })},
	{Name: "QUEEN_DISK_HIGH_PCT", Default: "85", Effect: "disk use at which pushes are refused with 507; when unset, only with less than 5 GiB free",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DiskHighPct })},
	{Name: "QUEEN_DISK_LOW_PCT", Default: "80", Effect: "disk use below which they are accepted again; at most QUEEN_DISK_HIGH_PCT",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DiskLowPct })},
	{Name: "QUEEN_ADMIT_MAX_MB", Default: "128", Effect: "write budget, MiB; 0 is none",
		set: scaled(0, mebi, func(c *Config) *int64 { return &c.Broker.AdmitBytes })},
	{Name: "QUEEN_ADMIT_HOLD_MS", Default: "15000", Effect: "how long a push waits for the budget before 429, ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.AdmitHoldMS })},
	{Name: "QUEEN_ENCRYPTION_KEY", Default: "", Effect: "64 hex characters that encrypt flagged queues; in a list, new,old, the others only decrypt", Secret: true, set: setKey},
	{Name: "QUEEN_ENCRYPTION_REQUIRED", Default: "false", Effect: "refuse to start or to store plaintext on flagged queues without a key",
		set: toggle(func(c *Config) *bool { return &c.Broker.EncryptionRequired })},
	{Name: "FILE_BUFFER_DIR", Default: "", Effect: "spool of maintenance mode; <data>/spool when unset", Path: true,
		set: text(func(c *Config) *string { return &c.Broker.SpoolDir })},
	{Name: "QUEEN_TRACE_RETENTION_S", Default: "0", Effect: "age at which traces go, s; 0 keeps them for ever",
		set: number(0, func(c *Config) *int64 { return &c.Broker.TraceRetentionSeconds })},
	{Name: "METRICS_RETENTION_DAYS", Default: "90", Effect: "age at which the history of figures goes, days; 0 keeps none on disk",
		set: number(0, func(c *Config) *int64 { return &c.Broker.HistoryDays })},
	{Name: "METRICS_FLUSH_MS", Default: "60000", Effect: "how often the history of figures is written, ms",
		set: number(1000, func(c *Config) *int64 { return &c.Broker.HistoryFlushMS })},
	{Name: "QUEEN_TENANCY_HEADER", Default: "false", Effect: "read x-queen-tenant; needs QUEEN_KV_TRUSTED_PROXY",
		set: toggle(func(c *Config) *bool { return &c.Tenancy })},
	{Name: "QUEEN_KV_TRUSTED_PROXY", Default: "false", Effect: "a trusted proxy sets x-queen-tenant",
		set: toggle(func(c *Config) *bool { return &c.proxy })},
	{Name: "QUEEN_TLS_CERT", Default: "", Effect: "PEM file of the certificate; with QUEEN_TLS_KEY", Path: true,
		set: text(func(c *Config) *string { return &c.TLSCert })},
	{Name: "QUEEN_TLS_KEY", Default: "", Effect: "PEM file of its key", Path: true,
		set: text(func(c *Config) *string { return &c.TLSKey })},
	{Name: "QUEEN_CORS_ORIGINS", Default: "", Effect: "origins of the web pages that may call the API, separated by commas; * is all",
		set: setOrigins},
	{Name: "LOG_LEVEL", Default: "info", Effect: "debug, info, warn or error", set: setLogLevel},
	{Name: "QUEEN_LOG_JSON", Default: "false", Effect: "log JSON instead of text",
		set: toggle(func(c *Config) *bool { return &c.LogJSON })},
	{Name: "QUEEN_SLOW_REQUEST_MS", Default: "1000", Effect: "a request that takes longer gets a line in the log, ms; 0: none does",
		set: number(0, func(c *Config) *int64 { return &c.SlowRequestMS })},
	{Name: "RETENTION_BATCH_SIZE", Default: "", Effect: "accepted and ignored: a cycle works in bounded steps of its own",
		set: ignored("RETENTION_BATCH_SIZE is ignored: a retention cycle works in bounded steps of its own")},
	{Name: "STATS_INTERVAL_MS", Default: "", Effect: "accepted and ignored: figures are counted as they are asked for",
		set: ignored("STATS_INTERVAL_MS is ignored: figures are counted as they are asked for")},
	{Name: "RETAINED_BYTES_INTERVAL_MS", Default: "", Effect: "accepted and ignored, likewise",
		set: ignored("RETAINED_BYTES_INTERVAL_MS is ignored: figures are counted as they are asked for")},
	{Name: "QUEEN_CACHE_REFRESH_INTERVAL_MS", Default: "", Effect: "accepted and ignored: options act at once",
		set: ignored("QUEEN_CACHE_REFRESH_INTERVAL_MS is ignored: options act at once")},
	{Name: "QUEEN_RAFT_MAX_CLOCK_SKEW_MS", Default: "", Effect: "accepted and ignored: cluster only",
		set: ignored("QUEEN_RAFT_MAX_CLOCK_SKEW_MS is ignored: this is a single node")},
}

// Settings are those above with those of tokens. Each secret is followed by
// its _FILE form, which is read together with the secret.
func Settings() (all []Setting) {
	for _, s := range slices.Concat(settings, jwtSettings) {
		all = append(all, s)
		if s.Secret {
			all = append(all, Setting{Name: s.Name + FileSuffix, Effect: "file to read " + s.Name + " from", set: ignored("")})
		}
	}
	return all
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

func setBind(c *Config, text string) error {
	if _, _, err := net.SplitHostPort(text); err == nil {
		return fmt.Errorf("%q has a port in it: set PORT instead", text)
	}
	c.Bind = strings.Trim(text, "[]")
	if _, err := netip.ParseAddr(c.Bind); err != nil && !hostName.MatchString(c.Bind) {
		return fmt.Errorf("%q is not an IP address or a host name", text)
	}
	return nil
}

func setOrigins(c *Config, text string) (err error) {
	c.Origins, err = api.ParseOrigins(strings.Join(listItems(text), ","))
	return err
}

// setMode refuses words that it does not know, because the broker takes every
// unknown word for all and would deliver the whole backlog to new groups.
func setMode(c *Config, text string) error {
	switch strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(text)) {
	case "new", "newonly":
		c.Broker.DefaultMode = "new"
	case "all", "frombeginning", "beginning", "earliest", "oldest":
		c.Broker.DefaultMode = "all"
	default:
		return fmt.Errorf("%q is not new or all", text)
	}
	return nil
}

func setFsync(c *Config, text string) error {
	text = strings.ToLower(text)
	c.Fsync = text
	switch ms, isInterval := strings.CutPrefix(text, "interval:"); {
	case text == "always":
		c.Broker.Sync = log.SyncAlways
	case text == "never":
		c.Broker.Sync = log.SyncNever
	case isInterval:
		n, ok := wholeNumber(ms)
		if !ok || n < 1 || n > math.MaxInt32 {
			return fmt.Errorf("%q: the interval is a number of milliseconds", text)
		}
		c.Broker.Sync, c.Broker.SyncInterval = log.SyncInterval, time.Duration(n)*time.Millisecond
	default:
		return fmt.Errorf("%q is not always, interval:<ms> or never", text)
	}
	return nil
}

func setAutopilot(c *Config, text string) error {
	switch mode := strings.ToLower(text); mode {
	case "on", "off", "shadow":
		c.Broker.Autopilot = mode
		return nil
	}
	return fmt.Errorf("%q is not on, off or shadow", text)
}

func setLevel(c *Config, text string) error {
	n, ok := wholeNumber(text)
	if !ok || n < 1 || n > 4 {
		return errNumber{text}
	}
	c.Broker.ZstdLevel = int(n)
	return nil
}

func setLogLevel(c *Config, text string) error {
	switch level := strings.ToLower(text); level {
	case "debug", "info", "warn", "error":
		c.LogLevel = level
		return nil
	}
	return fmt.Errorf("%q is not debug, info, warn or error", text)
}
