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
