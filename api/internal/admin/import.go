package admin

import (
	"errors"
	"slices"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// Imported is the response to POST /internal/import.
type Imported struct {
	Success     bool  `json:"success"`
	Groups      int   `json:"groups"`
	Cursors     int   `json:"cursors"`
	DeadLetters int   `json:"deadLetters"`
	Known       int   `json:"known"`
	Missed      int64 `json:"missed,omitempty"`
}

var _ = Routes.Add("POST /internal/import", httpx.AdminOnly, httpx.ByHandler, httpx.Plain(importState),
	httpx.Audit{Action: "queue.import", Details: "queue groups cursors deadLetters"})

// importState restores the groups and dead letters of a queue.
func importState(r *httpx.Request) {
	reserved, ok := r.Server.Bodies.ReserveItems(r.Body())
	defer reserved.Release()
	if !ok {
		httpx.OverBudget(r)
		return
	}
	in := broker.Import{Tenant: r.Tenant}
	named := false
	err := r.ReadBody(false, func(key string, v jsonscan.Value) error {
		switch key {
		case "queue":
			named = true
			return httpx.ReadText(key, v, &in.Queue)
		case "groups":
			return httpx.ReadObjects(key, v, httpx.MaxItems, httpx.ErrTooManyItems, func(v jsonscan.Value) error {
				g, err := readImportGroup(v, r.Top().In("groups"))
				in.Groups = append(in.Groups, g)
				return err
			})
		case "deadLetters":
			in.Letters = slices.Grow(in.Letters, httpx.CountElements(v.Scanner()))
			return httpx.ReadObjects(key, v, httpx.MaxItems, httpx.ErrTooManyItems, func(v jsonscan.Value) error {
				l, err := readImportDeadLetter(v, r.Top().In("deadLetters"))
				in.Letters = append(in.Letters, l)
				return err
			})
		}
		return httpx.ErrUnknown
	})
	if err == nil && !named {
		err = httpx.ErrNoQueue
	}
	if err != nil {
		r.BadBody(err)
		return
	}
	if !r.MayUse(in.Queue) {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := r.Broker.Import(ctx, in)
	if err != nil {
		r.Refuse(err, "import")
		return
	}
	r.Respond(fasthttp.StatusOK, Imported{true, out.Groups, out.Cursors, out.Letters, out.Known, out.Missed})
}

func readImportGroup(v jsonscan.Value, at httpx.Place) (g broker.ImportGroup, err error) {
	g.Start = -1
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "name":
			return httpx.ReadText(key, v, &g.Name)
		case "mode":
			return httpx.ReadText(key, v, &g.Mode)
		case "start":
			return httpx.ReadTime(key, v, &g.Start)
		case "conflation":
			return httpx.ReadBool(key, v, &g.Conflation)
		case "cursors":
			return httpx.ReadObjects(key, v, httpx.MaxItems, httpx.ErrTooManyItems, func(v jsonscan.Value) error {
				c, err := readImportCursor(v, at.In("cursors"))
				g.Cursors = append(g.Cursors, c)
				return err
			})
		}
		return httpx.ErrUnknown
	})
	return g, err
}

func readImportCursor(v jsonscan.Value, at httpx.Place) (c broker.ImportCursor, err error) {
	next := int64(-1)
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "partition":
			return httpx.ReadText(key, v, &c.Partition)
		case "next":
			return httpx.ReadInt(key, v, &next)
		}
		return httpx.ErrUnknown
	})
	if err == nil && next < 0 {
		err = errors.New("next is required and not negative")
	}
	c.Next = queend.Offset(next)
	return c, err
}

func readImportDeadLetter(v jsonscan.Value, at httpx.Place) (l broker.ImportLetter, err error) {
	offset, item := int64(queend.NoOffset), broker.PushItem{}
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "id":
			text := ""
			if err := httpx.ReadText(key, v, &text); err != nil {
				return err
			}
			if l.ID, err = queend.ParseID(text); err != nil {
				return errors.New("id is not a UUID")
			}
			return nil
		case "partition":
			return httpx.ReadText(key, v, &l.Partition)
		case "consumerGroup":
			return httpx.ReadText(key, v, &l.Group)
		case "offset":
			return httpx.ReadInt(key, v, &offset)
		case "transactionId":
			l.TxnID, err = data.NameField(v, key)
			return err
		case "producerSub":
			l.Producer = new(string)
			return httpx.ReadPlainText(key, v, l.Producer)
		case "headers":
			return data.SetHeaders(&item, v)
		case "errorMessage":
			return httpx.ReadPlainText(key, v, &l.Error)
		case "lastError":
			return httpx.ReadPlainText(key, v, &l.LastError)
		case "retryCount":
			return httpx.ReadInt(key, v, &l.Retries)
		case "attempts":
			return httpx.ReadInt(key, v, &l.Attempts)
		case "enqueuedAt":
			return httpx.ReadTime(key, v, &l.Enqueued)
		case "payload": // see payloadMember
			return nil
		}
		return httpx.ErrUnknown
	})
	if err == nil {
		l.Payload, err = payloadMember(v)
	}
	if err == nil && l.TxnID == nil {
		err = errors.New("transactionId is required")
	}
	if offset < 0 {
		offset = int64(queend.NoOffset)
	}
	l.Offset, l.Headers = queend.Offset(offset), item.Headers
	return l, err
}

// payloadMember returns the required member "payload" of v, for which null is a valid value.
func payloadMember(v jsonscan.Value) (raw []byte, err error) {
	s := v.Scanner()
	err = s.Object(func(key []byte) error {
		v, err := s.Value()
		if string(key) == "payload" {
			raw = v.Raw
		}
		return err
	})
	if err == nil && raw == nil {
		err = errors.New("payload is required")
	}
	return raw, err
}
