package engine

import (
	crand "crypto/rand"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/log"
)

// Config holds the settings of a broker. Dir and Now are required. For the other fields, zero
// means the default in docs/reference/configuration.md.
type Config struct {
	Dir  string       // data directory
	Now  func() int64 // microseconds since 1970; monotonic while the process runs
	Rand *rand.Rand   // for ids and jitter; used only under the state lock; nil: seeded randomly
	Log  *slog.Logger // nil: discards

	// Wall returns the time of the system clock, which may step. Points in time then follow it,
	// while durations are measured with Now. If it is nil, Now serves for both.
	Wall func() int64
	// BootID names this boot of the machine, and BootedAt is the value that Now had at it. With them, a
	// step of the system clock during a restart does not count as downtime. They are optional.
	BootID   string
	BootedAt int64

	Sync         log.SyncMode
	SyncInterval time.Duration
	LogWriter    log.Writer // QUEEN_WAL_WRITER

	DefaultTimeoutMS   int64    // DEFAULT_TIMEOUT, 0: 30000
	ReplyMarginMS      int64    // QUEEN_POP_REPLY_MARGIN_MS, 0: 50
	DefaultMode        string   // DEFAULT_SUBSCRIPTION_MODE, "": new
	PopMaxBytes        int64    // QUEEN_POP_MAX_BYTES, 0: 64 MiB
	EntryMaxBytes      int64    // QUEEN_ENTRY_MAX_BYTES, 0: 96 MiB
	QuietWindow        bool     // QUEEN_HOTLIST off (R51)
	WindowBatch        int64    // QUEEN_HOTLIST_WINDOW_BATCH, 0: 100
	Autopilot          string   // QUEEN_POP_AUTOPILOT: on, off, shadow; "": on
	AutopilotBatch     int      // 0: 100
	TxnWindowSeconds   int64    // QUEEN_TXN_WINDOW_MIN_S, 0: 900
	DedupCacheBytes    int64    // 0: 512 MiB
	TailBytes          int64    // QUEEN_TAIL_MB, 0: 64 MiB
	SegmentBytes       int64    // QUEEN_SEGMENT_BYTES, 0: 64 MiB
	ZstdLevel          int      // 0: 1
	SealAgeSeconds     int64    // QUEEN_SEAL_AGE_S, 0: 600
	CheckpointBytes    int64    // QUEEN_CHECKPOINT_MB, 0: 128 MiB
	CheckpointSeconds  int64    // QUEEN_CHECKPOINT_S, 0: 30
	RetentionMS        int64    // RETENTION_INTERVAL, 0: 5000
	CleanupDays        int64    // PARTITION_CLEANUP_DAYS, 0: 30
	CleanupOff         bool     // QUEEN_PARTITION_CLEANUP_ENABLED=false
	EncryptionKey      []byte   // 32 bytes; nil: none
	OldEncryptionKeys  [][]byte // 32 bytes each; they only decrypt
	EncryptionRequired bool
	Protections        []Protection // nil for a broker that does not serve
	IV                 io.Reader    // randomness of encryption; nil: crypto/rand
	DiskHighPct        int64        // pushes stop at this disk usage; 0: 85, if under 5 GiB are free
	DiskLowPct         int64        // they resume below this; 0: 80, or at 6 GiB free if both are 0
	AdmitBytes         int64        // QUEEN_ADMIT_MAX_MB, 0: 128 MiB; negative: no budget
	AdmitHoldMS        int64        // 0: 15000
	LogSegmentBytes    int          // size of a log file, 0: 4 MiB
	SpoolDir           string       // where the spool files of an earlier version may be, besides Dir
	Where              where.Limits // QUEEN_WHERE_MAX_CONDITIONS, 0: 16; QUEEN_WHERE_MAX_IN, 0: 64
	// TraceRetentionSeconds is QUEEN_TRACE_RETENTION_S. Zero keeps traces forever.
	TraceRetentionSeconds int64
	HistoryDays           int64 // METRICS_RETENTION_DAYS; 0: no history of traffic is kept
	HistoryFlushMS        int64 // METRICS_FLUSH_MS, 0: 60000, at most an hour

	APIDefaults int // QUEEN_API_DEFAULTS: 2 for those of Queen 2.x; 0: 1

	OpenJobsBytes int64 // QUEEN_OPEN_JOBS_MB, 0: 1 GiB

	KVMaxOps        int   // QUEEN_KV_MAX_OPS_PER_CALL, 0: 256
	KVMaxKeys       int   // QUEEN_KV_MAX_KEYS_PER_CALL, 0: 1024
	KVMaxValueBytes int   // QUEEN_KV_MAX_VALUE_BYTES, 0: 64 KiB
	KVMaxBytes      int64 // QUEEN_KV_MAX_MB, 0: 1 GiB
	// The calls that each tenant may make to the key-value store, locks and timers.
	KVReadRate, KVWriteRate, KVTxnWriteRate Rate

	SkipSleeps            bool  // QUEEN_SKIP_SLEEPS
	TimersHorizonSeconds  int64 // QUEEN_TIMERS_MAX_HORIZON_S, 0: 90 days
	TimersMaxPayloadBytes int   // QUEEN_TIMERS_MAX_PAYLOAD_BYTES, 0: 1 MiB
	TimersMaxOps          int   // QUEEN_TIMERS_MAX_OPS_PER_CALL, 0: 256
	TimersMaxAttempts     int64 // QUEEN_SWEEPER_MAX_ATTEMPTS, 0: 5

	Ephemeral EphemeralConfig

	Objects ObjectConfig // the bucket of the continuous backup and of offloaded messages

	// Manual starts no goroutines. The caller then calls Tick, Maintain and DrainSpool.
	Manual bool
	// StatDisk measures the file system of a directory, in bytes. If nil, statfs is used.
	StatDisk func(dir string) (used, total uint64, err error)
	// MemoryBytes is the memory limit of the process. With MeasureHeap, the broker refuses to outgrow it (A20).
	MemoryBytes int64
	// CurrentMemoryBytes returns that limit if it can change while the broker runs. The caches keep their sizes.
	CurrentMemoryBytes func() int64
	// MeasureHeap returns the bytes that were in use after the last garbage collection, and the number of collections
	// so far. With collect it runs one first.
	MeasureHeap func(collect bool) (live int64, collections uint64)
	// OnFail is called once if the log fails. The process must then end.
	OnFail func(error)

	meters *Meters // see MetersOf
}

// EphemeralConfig holds the limits and defaults of ephemeral queues. The names of its variables begin with
// QUEEN_EPHEMERAL_.
type EphemeralConfig struct {
	MaxBytes       int64 // MAX_BYTES, 0: 256 MiB
	MaxQueues      int   // MAX_QUEUES, 0: 100,000
	QueueMaxBytes  int64 // QUEUE_MAX_BYTES, 0: 16 MiB
	QueueMaxLength int64 // QUEUE_MAX_LENGTH, 0: 10,000
	LeaseSeconds   int64 // LEASE_S, 0: 30
	RetryLimit     int64 // RETRY_LIMIT, 0: 5
	PopMaxBytes    int64 // POP_MAX_BYTES, 0: 16 MiB
	Rate           Rate  // RATE and BURST, in messages

	ImplicitIdleSeconds int64 // IMPLICIT_IDLE_S, 0: 300; negative: never
	ImplicitTTLSeconds  int64 // IMPLICIT_TTL_S, 0: 600; negative: never

	// OnShrink, if set, is called when the queues have released megabytes of memory. It must not block.
	OnShrink func()
}

func (c *EphemeralConfig) fill() {
	orDefault(&c.MaxBytes, 256<<20)
	orDefault(&c.MaxQueues, 100_000)
	orDefault(&c.QueueMaxBytes, 16<<20)
	orDefault(&c.QueueMaxLength, 10_000)
	orDefault(&c.LeaseSeconds, 30)
	orDefault(&c.RetryLimit, 5)
	orDefault(&c.PopMaxBytes, 16<<20)
	orDefault(&c.ImplicitIdleSeconds, 300)
	orDefault(&c.ImplicitTTLSeconds, 600)
}

// ObjectConfig holds the settings of object storage, which is off without a Store.
type ObjectConfig struct {
	Store objstore.Store
	URL   string // QUEEN_OBJECT_URL, only to be shown
	// Off is QUEEN_OBJECT_URL=off. Without it, data that has a continuous backup needs a Store (OS32).
	Off bool

	BackupSeconds int64 // QUEEN_BACKUP_INTERVAL_S, 0: 10
	BackupDays    int64 // QUEEN_BACKUP_DAYS, 0: 7
	CacheBytes    int64 // QUEEN_OBJECT_CACHE_MB, 0: 1 GiB

	StopTime time.Duration // QUEEN_BACKUP_STOP_S, 0: 1.5 s
	// RestoreIfEmpty is QUEEN_OBJECT_RESTORE. The program restores, and the broker checks that it could (OS39).
	RestoreIfEmpty bool

	Cluster queend.ID // set by a member for its brokers
}

// CheckTimeAtStop is how long a stop waits for the check of the bucket. The rest is left for a base.
func (c *ObjectConfig) CheckTimeAtStop() time.Duration { return c.StopTime / 4 }

// DefaultTxnWindowSeconds is the default of Config.TxnWindowSeconds.
const DefaultTxnWindowSeconds = 900

func orDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

func (c *Config) fill() {
	orDefault(&c.DefaultTimeoutMS, 30000)
	orDefault(&c.ReplyMarginMS, 50)
	orDefault(&c.DefaultMode, "new")
	orDefault(&c.PopMaxBytes, 64<<20)
	orDefault(&c.EntryMaxBytes, 96<<20)
	orDefault(&c.WindowBatch, 100)
	orDefault(&c.Autopilot, "on")
	orDefault(&c.AutopilotBatch, 100)
	orDefault(&c.TxnWindowSeconds, DefaultTxnWindowSeconds)
	orDefault(&c.DedupCacheBytes, 512<<20)
	orDefault(&c.TailBytes, 64<<20)
	orDefault(&c.SegmentBytes, 64<<20)
	orDefault(&c.ZstdLevel, 1)
	orDefault(&c.SealAgeSeconds, 600)
	orDefault(&c.CheckpointBytes, 128<<20)
	orDefault(&c.CheckpointSeconds, 30)
	orDefault(&c.RetentionMS, 5000)
	orDefault(&c.CleanupDays, 30)
	orDefault(&c.AdmitBytes, 128<<20)
	orDefault(&c.AdmitHoldMS, 15000)
	orDefault(&c.HistoryFlushMS, 60000)
	orDefault(&c.APIDefaults, 1)
	orDefault(&c.KVMaxOps, 256)
	orDefault(&c.KVMaxKeys, 1024)
	orDefault(&c.KVMaxValueBytes, 64<<10)
	orDefault(&c.KVMaxBytes, 1<<30)
	orDefault(&c.OpenJobsBytes, 1<<30)
	orDefault(&c.TimersHorizonSeconds, 90*state.Day/state.Second)
	orDefault(&c.TimersMaxPayloadBytes, 1<<20)
	orDefault(&c.TimersMaxOps, 256)
	orDefault(&c.TimersMaxAttempts, 5)
	c.Ephemeral.fill()
	orDefault(&c.Objects.BackupSeconds, 10)
	orDefault(&c.Objects.BackupDays, 7)
	orDefault(&c.Objects.StopTime, 1500*time.Millisecond)
	orDefault(&c.Objects.CacheBytes, 1<<30)
	c.HistoryFlushMS = min(c.HistoryFlushMS, state.Hour/state.Millisecond)
	c.HistoryDays = min(c.HistoryDays, 36500)
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Rand == nil {
		c.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	if c.IV == nil {
		c.IV = crand.Reader
	}
	if c.StatDisk == nil {
		c.StatDisk = datadir.StatDisk
	}
	if c.OnFail == nil {
		c.OnFail = func(error) {}
	}
}

// Protection is a switch whose loss no client would notice: the broker would serve everybody, mix the tenants or store
// plaintext. The data therefore records whether it is on.
type Protection struct {
	Name string
	On   bool
	// IfLost is set if the switch is off only by default. It is the refusal of a start on data that had it on.
	IfLost string
}
