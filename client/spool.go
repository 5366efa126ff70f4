package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"queend/api/wire"
)

// ListSetAside returns up to limit records that follow the id after, or with "" the oldest. The result is
// empty only at the end. It needs the role admin.
func (c *Client) ListSetAside(ctx context.Context, after string, limit int, payloads bool) ([]SetAside, error) {
	var out wire.SetAsidePage
	query := queryOf(map[string]string{"after": after, "limit": numberText(limit), "payloads": strconv.FormatBool(payloads)})
	err := c.Get(ctx, api("system", "spool", "failed"), query, &out)
	return out.Records, err
}

// ClearSetAside deletes the records up to and including the id through, and returns their number. It
// needs the role admin.
func (c *Client) ClearSetAside(ctx context.Context, through string) (int64, error) {
	var out wire.SetAsideCleared
	path := api("system", "spool", "failed")
	reply, err := c.send(ctx, true, http.MethodDelete, path, url.Values{"through": {through}}, nil)
	if err == nil {
		err = reply.decode(http.MethodDelete, path, &out)
	}
	return out.Deleted, err
}
