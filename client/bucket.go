package client

import (
	"context"

	"queend/api/wire"
)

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
	res, err := post[wire.HoldReleased](ctx, c, true, api("system", "maintenance", "release"), nil)
	return res.Released, err
}
