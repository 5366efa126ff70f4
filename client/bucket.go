package client

import "context"

// BucketStatus describes the continuous backup. A time is "" if there is none.
type BucketStatus struct {
	Enabled    bool    `json:"enabled"` // false if the broker has no bucket
	URL        string  `json:"url,omitempty"`
	Timeline   string  `json:"timeline,omitempty"`
	Checking   bool    `json:"checking,omitempty"` // the broker has not yet found out what the bucket has, as after a start
	Reaches    string  `json:"reaches,omitempty"`  // every write that was acknowledged before this time can be restored
	LagSeconds float64 `json:"lagSeconds"`         // the age of the oldest record that is not in the bucket
	BaseAt     string  `json:"baseAt,omitempty"`   // when the newest base was made
	BaseBytes  int64   `json:"baseBytes,omitempty"`
	GapAt      string  `json:"gapAt,omitempty"`   // when records were last dropped before their upload
	Forked     bool    `json:"forked"`            // another broker writes to the timeline, so this one has stopped
	Error      string  `json:"error,omitempty"`   // why the last attempt has failed
	Finding    bool    `json:"finding,omitempty"` // Error is a finding of the check, and uploads work

	// PassedOver is the timeline of another backup, which keeps the broker from beginning its own.
	PassedOver string `json:"passedOver,omitempty"`

	Offload *OffloadStatus `json:"offload,omitempty"` // nil if nothing is offloaded or due, and nothing fails
}

// OffloadStatus describes the messages that were moved into objects in the bucket.
type OffloadStatus struct {
	ColdBytes     int64    `json:"coldBytes"` // of the retained messages
	Objects       int      `json:"objects"`
	ObjectBytes   int64    `json:"objectBytes"`         // with what is unused or waits to be deleted
	EligibleBytes int64    `json:"eligibleBytes"`       // due, and not offloaded yet
	Files         int      `json:"files,omitempty"`     // objects from a backup file that are still in the data directory
	Adopted       []string `json:"adopted,omitempty"`   // earlier timelines, whose folders must not be deleted
	Marks         []string `json:"marks,omitempty"`     // the keys of the marks which say that other brokers use the objects
	KeptBytes     int64    `json:"keptBytes,omitempty"` // of the objects that only those marks keep
	LostObjects   int      `json:"lostObjects,omitempty"`
	Lost          []string `json:"lost,omitempty"`  // a text for each of the first 16
	Error         string   `json:"error,omitempty"` // why reading, offloading or deleting has failed
}

// BucketStatus reads the state of the continuous backup. It needs the role admin.
func (c *Client) BucketStatus(ctx context.Context) (BucketStatus, error) {
	return get[BucketStatus](ctx, c.WithTenant(""), api("system", "bucket"), nil)
}

// NewTimeline lets a broker that has found a fork upload again, to a timeline of its own. Any other
// broker refuses with status 409. It needs the role admin.
func (c *Client) NewTimeline(ctx context.Context) (BucketStatus, error) {
	return post[BucketStatus](ctx, c, false, api("system", "bucket", "new-timeline"), nil)
}

// ReleaseHold lets retention and timers work again on a broker that was restored from a bucket, and
// reports whether they were held. It needs the role admin.
func (c *Client) ReleaseHold(ctx context.Context) (released bool, err error) {
	res, err := post[struct{ Released bool }](ctx, c, true, api("system", "maintenance", "release"), nil)
	return res.Released, err
}
