package inspect

import (
	"strconv"
	"strings"

	"queend"
	"queend/internal/disk/codec"
	"queend/segment"
)

// AuditEntry describes one administrative change. A nil text is not known or does not apply.
type AuditEntry struct {
	Number  int64 // from 1, in the order of the tenant's entries; set when the entry is read
	At      int64 // just before the change, in microseconds; 0 stands for the time at which it is recorded
	Action  string
	Subject *string // of the caller's token
	Address string  // of the caller
	Request string  // the id of the request

	Queue, Group, Partition *string

	Details   []byte // a JSON object
	Uncertain bool   // the request failed in a way that may have left the change, or a part of it
}

// maxAuditText is the length at which a text of an entry is cut off. It exceeds the longest valid
// name.
const maxAuditText = 512

// An entry is stored as this payload:
//
//	| version u8 = 1 | uncertain u8 | action | address | request
//	| subject | queue | group | partition | details: the rest |
//
// Every string is length-prefixed. The last four follow a byte that says whether they are present.
// To change the layout, add a version.
const auditVersion = 1

func (a *AuditEntry) encode() []byte {
	var e codec.Encoder
	e.Byte(auditVersion)
	e.Bool(a.Uncertain)
	for _, s := range a.texts() {
		e.Text(*s)
	}
	for _, s := range a.optionalTexts() {
		e.Bool(*s != nil)
		if *s != nil {
			e.Text(**s)
		}
	}
	return append(e.Buf, a.Details...)
}

// auditTxnID returns the transaction id of an entry's message. It holds AuditEntry.At.
func auditTxnID(id queend.ID, at int64) []byte {
	return strconv.AppendInt(append(id.Append(nil), '@'), at, 10)
}

func decodeAudit(m *segment.Message) (AuditEntry, error) {
	a := AuditEntry{Number: auditNumber(m.Offset), At: m.Time}
	_, began, _ := strings.Cut(string(m.TxnID), "@")
	if at, err := strconv.ParseInt(began, 10, 64); err == nil && at != 0 {
		a.At = min(a.At, at)
	}
	d := codec.Decoder{Buf: m.Payload}
	if v := d.Byte(); d.Err == nil && v != auditVersion {
		d.Fail("unknown version of an audit entry")
	}
	a.Uncertain = d.Bool()
	for _, s := range a.texts() {
		*s = d.Text()
	}
	for _, s := range a.optionalTexts() {
		if d.Bool() {
			*s = new(d.Text())
		}
	}
	a.Details = d.Buf
	return a, d.Err
}

func auditNumber(off queend.Offset) int64 { return int64(off) + 1 }

func (a *AuditEntry) texts() []*string { return []*string{&a.Action, &a.Address, &a.Request} }

func (a *AuditEntry) optionalTexts() []**string {
	return []**string{&a.Subject, &a.Queue, &a.Group, &a.Partition}
}

// shorten cuts off the texts whose length the client chooses.
func (a *AuditEntry) shorten() {
	for _, s := range a.optionalTexts() {
		if *s != nil && len(**s) > maxAuditText {
			*s = new(strings.ToValidUTF8((**s)[:maxAuditText], ""))
		}
	}
}

// logFields returns the fields of the entry's log line.
func (a *AuditEntry) logFields() []any {
	fields := []any{"action", a.Action, "address", a.Address, "request", a.Request}
	for i, name := range []string{"subject", "queue", "group", "partition"} {
		if s := *a.optionalTexts()[i]; s != nil {
			fields = append(fields, name, *s)
		}
	}
	if a.Uncertain {
		fields = append(fields, "uncertain", true)
	}
	return append(fields, "details", string(a.Details))
}
