package adminapi

import (
	"queend/api/internal/httpx"
	"queend/internal/queue/admin"
)

// conditionOf returns the condition of a change, from its headers If-Match and If-None-Match.
func conditionOf(r *httpx.Request) *admin.Condition {
	headers := httpx.ETagOf(&r.Ctx.Request.Header)
	if headers == nil {
		return new(admin.Condition)
	}
	return &admin.Condition{Holds: func(tag string) bool {
		return !headers.FailsOpen() && headers.Check(entityTag(tag)) == 0
	}}
}

// showTag gives the response to a read or a dry run the tag on which a change can then depend.
func showTag(r *httpx.Request, found *admin.Condition) {
	if found.Tag != "" {
		r.SetHeader("ETag", entityTag(found.Tag))
	}
}

func entityTag(tag string) string {
	if tag == "" {
		return ""
	}
	return `"` + tag + `"`
}
