package outcome

import (
	"bytes"
	"cmp"
	"encoding/json"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// A queue with the option onFailure sends a notice for each job that fails or expires (J13). The record of that end
// stores it as a timer that is due at once, because no end may wait for room in another queue, or be refused by it.

// notice is the payload of that message.
type notice struct {
	Queue     string `json:"queue"`
	ID        string `json:"id"`
	Partition string `json:"partition"`
	Group     string `json:"group,omitempty"` // none if its timer has failed
	State     string `json:"state"`
	Attempts  int64  `json:"attempts"`
	Error     string `json:"error,omitempty"`
}

// Reported has what a notice says of a dead letter, and its Entry does not store.
type Reported struct {
	FirstID []byte // if it was replayed before
	Error   string
}

var noticeStates = map[Kind]string{Filed: "failed", Dropped: "failed", Expired: "expired"}

const maxNoticeError = 1 << 10

// NoticeBytes bounds what the notice for a job adds to a record, unless its id is very long.
const NoticeBytes = 4 * maxNoticeError

// Notify adds the notices for those of some ends that need one.
func (w Writer) Notify(ends ...Entry) {
	q := w.group.Queue
	if q.Options.OnFailure == "" {
		return
	}
	for i := range ends {
		if x := &ends[i]; noticeStates[x.Kind] != "" {
			w.send(w.noticeOf(x))
		}
	}
}

func (w Writer) noticeOf(x *Entry) *notice {
	text := w.engine.Keys.DecryptText(cmp.Or(x.Reported.Error, x.Error))
	return &notice{
		Queue: w.group.Queue.Name, ID: cmp.Or(string(x.Reported.FirstID), string(x.ID)), Partition: x.Home,
		Group: w.group.Name, State: noticeStates[x.Kind], Attempts: x.Attempts,
		Error: delivery.Shorten(text, maxNoticeError),
	}
}

func (w Writer) send(n *notice) {
	e, q := w.engine, w.group.Queue
	body := state.TimerBody{Partition: state.DefaultPartition}
	body.ID = e.MintID(w.rec.Timestamp)
	body.TxnID, body.Payload = body.ID.Append(nil), n.encode()
	isConfidential := q.Options.EncryptionEnabled || e.State.Encrypts(q.Tenant, q.Options.OnFailure)
	if isConfidential && e.Keys.HasKey {
		if envelope, err := e.Keys.Encrypt(body.Payload); err == nil {
			body.Payload, body.Encrypted = envelope, true
		} else { // the notice must still be sent, but without what is confidential
			e.Config.Log.Error("a notice of a failed job is sent without its error", "queue", q.Name, "error", err)
			n.Error = ""
			body.Payload = n.encode()
		}
	}
	key := state.Key{Tenant: q.Tenant, Space: q.Options.OnFailure, Name: body.ID.String()}
	engine.AddTimer(e, w.rec, state.Timer{Key: key, Due: w.rec.Timestamp, Created: w.rec.Timestamp}, &body)
}

func (n *notice) encode() []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(n) //nolint:errcheck // it has only texts and a number
	return bytes.TrimSpace(text.Bytes())
}
