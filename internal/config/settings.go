package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"queend/api"
	"queend/internal/queue/consume"
	"queend/log"
)

// Setting describes one environment variable.
type Setting struct {
	Name    string
	Default string // as text; "" if there is none
	Effect  string // one line for the help and the documentation
	Secret  bool   // masked in output; can be read from the file that Name_FILE names
	Path    bool   // names a file or directory; see choosePath
	member  bool   // only a member of a cluster uses it, so an invalid value does not stop a single node
	set     func(c *Config, text string) error
}

func outOfRange(text string, low, high int64) error {
	return fmt.Errorf("%q is not a whole number from %d to %d", text, low, high)
}

// number returns a parser for a whole number of at least low.
func number(low int64, field func(*Config) *int64) func(*Config, string) error {
	return scaled(low, 1, field)
}

// scaled is number that stores the value multiplied by unit.
func scaled(low, unit int64, field func(*Config) *int64) func(*Config, string) error {
	return func(c *Config, text string) error {
		n, ok := wholeNumber(text)
		// The upper bound only prevents an overflow, so it is named only to those who exceed it.
		if high := (1 << 62) / unit; n > high || !ok && strings.Trim(text, "0123456789") == "" {
			return outOfRange(text, low, high)
		} else if !ok || n < low {
			return fmt.Errorf("%q is not a whole number of %d or more", text, low)
		}
		*field(c) = n * unit
		return nil
	}
}

// between returns a parser for a whole number from low to high.
func between[T int | int64](low, high T, field func(*Config) *T) func(*Config, string) error {
	return func(c *Config, text string) error {
		n, ok := wholeNumber(text)
		if !ok || n < int64(low) || n > int64(high) {
			return outOfRange(text, int64(low), int64(high))
		}
		*field(c) = T(n)
		return nil
	}
}

// toggle returns a parser for true/false, 1/0, yes/no and on/off, in any case.
func toggle(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, text string) (err error) {
		*field(c), err = parseToggle(text)
		return err
	}
}

func parseToggle(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "1", "yes", "on":
		return true, nil
	case "false", "0", "no", "off":
		return false, nil
	}
	return false, fmt.Errorf("%q is not a boolean (true/false, 1/0, yes/no, on/off)", text)
}

func text(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, value string) error {
		*field(c) = value
		return nil
	}
}

// readElsewhere is the parser of a variable that other code takes from the environment.
func readElsewhere(*Config, string) error { return nil }

const mebi = 1 << 20

const defaultPort = "6632"

// These bounds keep the age at which data is deleted from overflowing a timestamp, which would delete it at once.
const (
	maxAgeDays    = 10_000_000
	maxAgeSeconds = maxAgeDays * 24 * 3600
)

// settings lists the variables other than keyedSettings, ephemeralSettings, bucketSettings, QUEEN_RAFT_* and JWT_*,
// in the order of the help.
var settings = []Setting{
	{Name: "PORT", Default: defaultPort, Effect: "TCP port of the HTTP API",
		set: between(0, math.MaxUint16, func(c *Config) *int64 { return &c.Port })},
	{Name: "QUEEN_BIND_ADDR", Default: Loopback, set: setBind,
		Effect: "address to listen on, without a port; with tokens the default is 0.0.0.0"},
	{Name: "QUEEN_IN_CONTAINER", Default: "false", set: toggle(func(c *Config) *bool { return &c.inContainer }),
		Effect: "set by the image: refuse to start without tokens or QUEEN_BIND_ADDR"},
	{Name: "QUEEN_DATA_DIR", Default: "./queen-data", Effect: "data directory; the flag -data overrides it", Path: true,
		set: text(func(c *Config) *string { return &c.Broker.Dir })},
	{Name: "QUEEN_FSYNC", Default: "always", Effect: "when acknowledged writes are synced to disk: always, interval:<ms> or never", set: setFsync},
	{Name: "QUEEN_WAL_WRITER", Default: "auto", Effect: "how the write-ahead log is written: auto, tidwall or direct", set: setLogWriter},
	{Name: "QUEEN_MAX_BODY_BYTES", Default: "67108864", Effect: "largest request body, in bytes; a larger one gets 413",
		set: number(1, func(c *Config) *int64 { return &c.MaxBodyBytes })},
	{Name: "DEFAULT_TIMEOUT", Default: "30000", Effect: "default wait of a long-polling pop, in ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DefaultTimeoutMS })},
	{Name: "QUEEN_STMT_TIMEOUT_MS", Default: "30000", Effect: "deadline of an ack, a lease extension or a transaction, in ms",
		set: number(1, func(c *Config) *int64 { return &c.StatementMS })},
	{Name: "QUEEN_POP_REPLY_MARGIN_MS", Default: "50", Effect: "an empty long poll returns this long before its timeout, in ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.ReplyMarginMS })},
	{Name: "QUEEN_POP_MAX_BYTES", Default: "",
		Effect: "payload bytes in one pop response; defaults to QUEEN_MAX_BODY_BYTES, " +
			"but at most an eighth of the memory limit",
		set: number(1, func(c *Config) *int64 { return &c.Broker.PopMaxBytes })},
	{Name: "DEFAULT_SUBSCRIPTION_MODE", Default: "new", Effect: "where a new consumer group starts: new or all", set: setMode},
	{Name: "QUEEN_WHERE_MAX_CONDITIONS", Default: "16", Effect: "conditions in one filter, at most 1024",
		set: between(1, 1024, func(c *Config) *int { return &c.Broker.Where.Conditions })},
	{Name: "QUEEN_WHERE_MAX_IN", Default: "64", Effect: "values in one in condition of a filter, at most 4096",
		set: between(1, 4096, func(c *Config) *int { return &c.Broker.Where.In })},
	{Name: "QUEEN_API_DEFAULTS", Default: "1", Effect: "1, or 2 for the defaults of Queen 2.x: configure merges, retryDelay acts, a nack can be repeated", set: setAPIDefaults},
	{Name: "QUEEN_HOTLIST", Default: "on", Effect: "if off, the queue option windowBuffer waits for a quiet period",
		set: toggle(func(c *Config) *bool { return &c.hotlist })},
	{Name: "QUEEN_HOTLIST_WINDOW_BATCH", Default: "100", Effect: "number of waiting messages that ends a windowBuffer early",
		set: number(1, func(c *Config) *int64 { return &c.Broker.WindowBatch })},
	{Name: "QUEEN_POP_AUTOPILOT", Default: "on", Effect: "lets the broker size pops that have autopilot=true: on, off or shadow", set: setAutopilot},
	{Name: "RETENTION_INTERVAL", Default: "5000", Effect: "time between retention cycles, in ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.RetentionMS })},
	{Name: "PARTITION_CLEANUP_DAYS", Default: "30",
		Effect: "an empty partition is deleted after this many idle days, unless its queue has its own time",
		set:    between(1, maxAgeDays, func(c *Config) *int64 { return &c.Broker.CleanupDays })},
	{Name: "QUEEN_PARTITION_CLEANUP_ENABLED", Default: "true", Effect: "delete idle empty partitions",
		set: toggle(func(c *Config) *bool { return &c.cleanup })},
	{Name: "QUEEN_TXN_WINDOW_MIN_S", Default: "900", Effect: "minimum time for which an ack can find a message by transaction id, in s",
		set: between(1, maxAgeSeconds, func(c *Config) *int64 { return &c.Broker.TxnWindowSeconds })},
	{Name: "QUEEN_DEDUP_CACHE", Default: "on", Effect: "if off, the deduplication cache is minimal; the same duplicates are found",
		set: toggle(func(c *Config) *bool { return &c.dedupOn })},
	{Name: "QUEEN_DEDUP_CACHE_MB", Default: "512", Effect: "memory for finding duplicates among stored messages, in MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.DedupCacheBytes })},
	{Name: "QUEEN_ENTRY_MAX_BYTES", Default: "100663296", Effect: "largest push to one partition, in bytes",
		set: number(1, func(c *Config) *int64 { return &c.Broker.EntryMaxBytes })},
	{Name: "QUEEN_TAIL_MB", Default: "64",
		Effect: "memory for the tail, the messages not yet in segment files, in MiB",
		set:    scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.TailBytes })},
	{Name: "QUEEN_OPEN_JOBS_MB", Default: "1024", Effect: "memory for the jobs that run or wait for a retry, in MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.OpenJobsBytes })},
	{Name: "QUEEN_SEGMENT_BYTES", Default: "67108864", Effect: "largest merged segment file, in bytes",
		set: number(1<<16, func(c *Config) *int64 { return &c.Broker.SegmentBytes })},
	{Name: "QUEEN_ZSTD_LEVEL", Default: "1", Effect: "compression level, 1 (fastest) to 4",
		set: between(1, 4, func(c *Config) *int { return &c.Broker.ZstdLevel })},
	{Name: "QUEEN_SEAL_AGE_S", Default: "600", Effect: "age at which the tail is flushed to segment files, in s",
		set: number(1, func(c *Config) *int64 { return &c.Broker.SealAgeSeconds })},
	{Name: "QUEEN_CHECKPOINT_MB", Default: "128", Effect: "log growth after which a checkpoint is written, in MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.CheckpointBytes })},
	{Name: "QUEEN_CHECKPOINT_S", Default: "30", Effect: "time after which a checkpoint is written, in s",
		set: number(1, func(c *Config) *int64 { return &c.Broker.CheckpointSeconds })},
	{Name: "QUEEN_DISK_HIGH_PCT", Default: "85", Effect: "disk usage in percent at which pushes get 507; the default applies only with less than 5 GiB free",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DiskHighPct })},
	{Name: "QUEEN_DISK_LOW_PCT", Default: "80", Effect: "disk usage below which pushes are accepted again; at most QUEEN_DISK_HIGH_PCT",
		set: number(1, func(c *Config) *int64 { return &c.Broker.DiskLowPct })},
	{Name: "QUEEN_ADMIT_MAX_MB", Default: "128", Effect: "budget for writes in progress, in MiB; 0 means no limit",
		set: scaled(0, mebi, func(c *Config) *int64 { return &c.Broker.AdmitBytes })},
	{Name: "QUEEN_ADMIT_HOLD_MS", Default: "15000", Effect: "how long a push waits for that budget before it gets 429, in ms",
		set: number(1, func(c *Config) *int64 { return &c.Broker.AdmitHoldMS })},
	{Name: "QUEEN_ENCRYPTION_KEY", Default: "", Effect: "key for encrypted queues, 64 hex characters; in a list (new,old) the later keys only decrypt", Secret: true, set: setKey},
	{Name: "QUEEN_ENCRYPTION_REQUIRED", Default: "false", Effect: "without a key, refuse to start and never store plaintext in encrypted queues",
		set: toggle(func(c *Config) *bool { return &c.Broker.EncryptionRequired })},
	{Name: "FILE_BUFFER_DIR", Default: "", Effect: "old spool files, which a start moves into the log", Path: true,
		set: text(func(c *Config) *string { return &c.Broker.SpoolDir })},
	{Name: "QUEEN_TRACE_RETENTION_S", Default: "0", Effect: "age at which traces are deleted, in s; 0 keeps them forever",
		set: between(0, maxAgeSeconds, func(c *Config) *int64 { return &c.Broker.TraceRetentionSeconds })},
	{Name: "METRICS_RETENTION_DAYS", Default: "90", Effect: "days of metrics history to keep; 0 keeps none on disk",
		set: number(0, func(c *Config) *int64 { return &c.Broker.HistoryDays })},
	{Name: "METRICS_FLUSH_MS", Default: "60000", Effect: "time between writes of the metrics history, in ms",
		set: number(100, func(c *Config) *int64 { return &c.Broker.HistoryFlushMS })},
	{Name: "QUEEN_TENANCY_HEADER", Default: "false", Effect: "separate tenants by the x-queen-tenant header; needs QUEEN_KV_TRUSTED_PROXY",
		set: toggle(func(c *Config) *bool { return &c.Tenancy })},
	{Name: "QUEEN_KV_TRUSTED_PROXY", Default: "false", Effect: "confirms that a trusted proxy sets x-queen-tenant",
		set: toggle(func(c *Config) *bool { return &c.proxy })},
	{Name: "QUEEN_TLS_CERT", Default: "", Effect: "PEM file of the TLS certificate; needs QUEEN_TLS_KEY", Path: true,
		set: text(func(c *Config) *string { return &c.TLSCert })},
	{Name: "QUEEN_TLS_KEY", Default: "", Effect: "PEM file of the certificate's private key", Path: true,
		set: text(func(c *Config) *string { return &c.TLSKey })},
	{Name: "QUEEN_CORS_ORIGINS", Default: "", Effect: "comma-separated origins of web pages that may call the API; * allows all",
		set: setOrigins},
	{Name: "QUEEN_CONSOLE", Default: "on", Effect: "serve the web console at /",
		set: toggle(func(c *Config) *bool { return &c.Console })},
	{Name: "QUEEN_SQS_ENABLED", Default: "false", Effect: "serve the API of Amazon SQS on the same port",
		set: toggle(func(c *Config) *bool { return &c.SQS.Enabled })},
	{Name: "QUEEN_SQS_URL", Default: "", Effect: "what SQS queue URLs begin with; defaults to the scheme and Host of each request",
		set: setSQSURL},
	{Name: "QUEEN_SQS_ACCOUNT", Default: "000000000000", Effect: "the account id in SQS queue URLs and ARNs, 12 digits",
		set: setSQSAccount},
	{Name: "LOG_LEVEL", Default: "info", Effect: "debug, info, warn or error", set: setLogLevel},
	{Name: "QUEEN_LOG_JSON", Default: "false", Effect: "log JSON instead of text",
		set: toggle(func(c *Config) *bool { return &c.LogJSON })},
	{Name: "QUEEN_SLOW_REQUEST_MS", Default: "1000", Effect: "log requests that take longer than this, in ms; 0 logs none",
		set: number(0, func(c *Config) *int64 { return &c.SlowRequestMS })},
}

// Settings returns every variable. Each secret is followed by its _FILE form, which is
// listed only for display: lookup reads it together with the secret.
func Settings() (all []Setting) {
	for _, s := range slices.Concat(settings, keyedSettings, ephemeralSettings, bucketSettings, clusterSettings, jwtSettings) {
		all = append(all, s)
		if s.Secret {
			effect := "file to read " + s.Name + " from"
			all = append(all, Setting{Name: s.Name + FileSuffix, Effect: effect, set: readElsewhere})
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

var (
	baseURL   = regexp.MustCompile(`^https?://[\w.:\[\]-]+(/[\w.~%/-]*)?$`)
	accountID = regexp.MustCompile(`^\d{12}$`)
)

func setSQSURL(c *Config, text string) error {
	if text != "" && !baseURL.MatchString(text) {
		return errors.New("it must be a URL like https://queue.example.com, without a user or a query")
	}
	c.SQS.URL = strings.TrimRight(text, "/")
	return nil
}

func setSQSAccount(c *Config, text string) error {
	if !accountID.MatchString(text) {
		return fmt.Errorf("%q does not have 12 digits", text)
	}
	c.SQS.Account = text
	return nil
}

// setMode rejects unknown words, because the broker treats an unknown default as "all"
// and would deliver the whole backlog to new groups.
func setMode(c *Config, text string) error {
	c.Broker.DefaultMode = consume.ParseMode(text)
	if c.Broker.DefaultMode == "" {
		return fmt.Errorf("%q is not new or all", text)
	}
	return nil
}

func setAPIDefaults(c *Config, text string) error {
	n, ok := wholeNumber(text)
	if !ok || n != 1 && n != 2 {
		return fmt.Errorf("%q is not 1 or 2", text)
	}
	c.Broker.APIDefaults = int(n)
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

func setLogWriter(c *Config, text string) error {
	for _, w := range []log.Writer{log.WriterAuto, log.WriterTidwall, log.WriterDirect} {
		if strings.EqualFold(text, w.String()) {
			c.Broker.LogWriter = w
			return nil
		}
	}
	return fmt.Errorf("%q is not auto, tidwall or direct", text)
}

func setAutopilot(c *Config, text string) error {
	switch mode := strings.ToLower(text); mode {
	case "on", "off", "shadow":
		c.Broker.Autopilot = mode
		return nil
	}
	return fmt.Errorf("%q is not on, off or shadow", text)
}

func setLogLevel(c *Config, text string) error {
	switch level := strings.ToLower(text); level {
	case "debug", "info", "warn", "error":
		c.LogLevel = level
		return nil
	}
	return fmt.Errorf("%q is not debug, info, warn or error", text)
}
