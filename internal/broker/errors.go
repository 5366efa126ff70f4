package broker

import (
	"queend/internal/backup/fsck"
	"queend/internal/backup/ship"
	"queend/internal/disk/datadir"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
)

// A Refusal is an error that the client may see. Its ErrorCode appears in the response.
type (
	ErrorCode = engine.ErrorCode
	Refusal   = engine.Refusal
)

// Rejection is the refusal of a call to the key-value store, locks or timers.
type Rejection = engine.Rejection

// The values of ErrorCode.
const (
	CodeBadRequest  = engine.CodeBadRequest
	CodeNameTooLong = engine.CodeNameTooLong
	CodeOverloaded  = engine.CodeOverloaded
	CodeQueueFull   = engine.CodeQueueFull
	CodeStorageFull = engine.CodeStorageFull
	CodeMemoryFull  = engine.CodeMemoryFull

	CodeUndecryptable = engine.CodeUndecryptable

	CodeTimeout     = engine.CodeTimeout
	CodeRetry       = engine.CodeRetry
	CodeMaintenance = engine.CodeMaintenance
	CodeNotFound    = engine.CodeNotFound
	CodeConflict    = engine.CodeConflict
	CodeInternal    = engine.CodeInternal

	CodeStorageUnavailable = engine.CodeStorageUnavailable

	CodeEphemeralBadRequest  = engine.CodeEphemeralBadRequest
	CodeEphemeralNotFound    = engine.CodeEphemeralNotFound
	CodeEphemeralUnavailable = engine.CodeEphemeralUnavailable
	CodeEphemeralDisabled    = engine.CodeEphemeralDisabled

	CodeNoLeader       = engine.CodeNoLeader
	CodeOutcomeUnknown = engine.CodeOutcomeUnknown
	CodeClusterVersion = engine.CodeClusterVersion

	CodeKVBadRequest     = engine.CodeKVBadRequest
	CodeLocksBadRequest  = engine.CodeLocksBadRequest
	CodeTimersBadRequest = engine.CodeTimersBadRequest
	CodePayloadTooLarge  = engine.CodePayloadTooLarge
	CodeHorizonExceeded  = engine.CodeHorizonExceeded
	CodeKVQuotaExceeded  = engine.CodeKVQuotaExceeded
	CodeRateLimited      = engine.CodeRateLimited
	CodeKVDisabled       = engine.CodeKVDisabled
	CodeTimersDisabled   = engine.CodeTimersDisabled
)

// The errors of a Turn: an operation must be repeated outside of it, or has timed out.
var (
	ErrMustWait = engine.ErrMustWait
	ErrDeadline = engine.ErrDeadline
)

// Errors that Open and the offline tools wrap.
var (
	ErrDamaged       = datadir.ErrDamaged
	ErrFormat        = datadir.ErrFormat
	ErrMember        = datadir.ErrMember
	ErrLocked        = datadir.ErrLocked
	ErrNoData        = datadir.ErrNoData
	ErrEncryptionKey = encryption.ErrEncryptionKey
	ErrWrongBucket   = ship.ErrWrongBucket
	ErrUnknownFile   = fsck.ErrUnknownFile
	ErrNoRepair      = fsck.ErrNoRepair
)
