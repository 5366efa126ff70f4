package wire

// BucketPage describes the continuous backup (OS34). A time is 0 if there is none.
type BucketPage struct {
	Enabled    bool        `json:"enabled"` // false if the broker has no bucket
	URL        string      `json:"url,omitempty"`
	Timeline   string      `json:"timeline,omitempty"`
	Checking   bool        `json:"checking,omitempty"` // it is not yet known what the bucket has, as after a start
	Reaches    Instant     `json:"reaches,omitempty"`  // every write acknowledged before this time can be restored
	LagSeconds Rounded     `json:"lagSeconds"`         // the age of the oldest record that is not in the bucket
	BaseAt     Instant     `json:"baseAt,omitempty"`   // when the newest base was made
	BaseBytes  int64       `json:"baseBytes,omitempty"`
	GapAt      Instant     `json:"gapAt,omitempty"`  // when records were last dropped before their upload
	Forked     bool        `json:"forked"`           // another broker writes to the timeline, so this one has stopped
	Error      string      `json:"error,omitempty"`  // why the last attempt has failed
	Offload    OffloadPage `json:"offload,omitzero"` // zero if nothing is offloaded or due, and nothing fails

	Finding bool `json:"finding,omitempty"` // Error is a finding of the check, and uploads work

	// PassedOver is the timeline of another backup, which keeps the broker from beginning its own.
	PassedOver string `json:"passedOver,omitempty"`
}

// OffloadPage describes the messages that were moved into objects in the bucket.
type OffloadPage struct {
	ColdBytes     int64    `json:"coldBytes"` // of the retained messages
	Objects       int      `json:"objects"`
	ObjectBytes   int64    `json:"objectBytes"`         // with what is unused or waits to be deleted
	EligibleBytes int64    `json:"eligibleBytes"`       // due, and not offloaded yet
	Files         int      `json:"files,omitempty"`     // objects from a backup file, still in the data directory
	Adopted       []string `json:"adopted,omitempty"`   // earlier timelines, whose folders must not be deleted
	Marks         []string `json:"marks,omitempty"`     // keys of the marks of other brokers that use the objects
	KeptBytes     int64    `json:"keptBytes,omitempty"` // of the objects that only those marks keep
	LostObjects   int      `json:"lostObjects,omitempty"`
	Lost          []string `json:"lost,omitempty"`  // a text for each of the first 16
	Error         string   `json:"error,omitempty"` // why reading, offloading or deleting has failed
}
