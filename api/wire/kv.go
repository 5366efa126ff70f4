package wire

// KeyCount is an entry in the list of namespaces.
type KeyCount struct {
	Name string `json:"namespace"`
	Keys int    `json:"keys"` // includes expired keys that are not removed yet
}

// SwitchesPage says which parts of the key-value store and of timers are enabled.
type SwitchesPage struct {
	KV             bool `json:"kvEnabled"` // includes locks
	TimersSchedule bool `json:"timersScheduleEnabled"`
	TimersFire     bool `json:"timersFireEnabled"`
}

// SwitchesBody enables or disables the parts whose field is not nil.
type SwitchesBody struct {
	KV             *bool `json:"kv,omitempty"`
	TimersSchedule *bool `json:"timersSchedule,omitempty"`
	TimersFire     *bool `json:"timersFire,omitempty"`
}

// KVNamespaces lists the namespaces that have rows.
type KVNamespaces struct {
	Namespaces []KeyCount `json:"namespaces"`
}

// KVListing selects a page of the rows of a namespace.
type KVListing struct {
	Namespace      string `json:"namespace"`
	Prefix         string `json:"prefix,omitempty"`
	After          string `json:"after,omitempty"`
	Limit          int    `json:"limit,omitempty"` // the default is 100, and the maximum 1,000
	KeysOnly       bool   `json:"keysOnly,omitempty"`
	IncludeExpired *bool  `json:"includeExpired,omitempty"`
}

// LockOperation is one operation on a lock or a semaphore.
type LockOperation struct {
	Op         string `json:"op" enum:"acquire renew release get"`
	Name       string `json:"name"`
	TTLSeconds int    `json:"ttlSeconds,omitempty" body:"null"`
	Owner      string `json:"owner,omitempty"`
	Limit      int    `json:"limit,omitempty"`
	Slot       *int   `json:"slot,omitempty"`
	Token      *int64 `json:"token,omitempty" body:"null"`
}
