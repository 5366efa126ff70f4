package data

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// maxPositionEntries bounds the entries of one read (X17).
const maxPositionEntries = 65536

var (
	errTooManyPositions       = fmt.Errorf("positions has more than %d elements", broker.MaxPositions)
	errTooManyPositionEntries = fmt.Errorf("entries has more than %d elements", maxPositionEntries)
)

// positionsQuery is a decoded read of positions.
type positionsQuery struct {
	group   string
	entries []broker.StoredPosition // nil: all positions of the group
	entry   httpx.Place
}

var _ = Routes.Add("POST /api/v1/consumer-groups/positions", httpx.ReadOnly, httpx.ByHandler,
	httpx.Plain(listPositions))

// listPositions follows rule X17.
func listPositions(r *httpx.Request) {
	reserved, ok := r.Server.Bodies.ReserveItems(r.JSONBody())
	defer reserved.Release()
	if !ok {
		httpx.OverBudget(r)
		return
	}
	q := positionsQuery{entry: r.Top().In("entries")}
	err := r.ReadBody(false, q.readMember)
	if err == nil && q.group == "" {
		err = errors.New("consumerGroup is required")
	}
	if err != nil {
		r.BadRequest(r.BodyErrorText(err))
		return
	}
	if !mayUseAll(r, q.entries, func(e *broker.StoredPosition) string { return e.Queue }) {
		return
	}
	b, tenant := r.Broker, r.Tenant
	r.Stream(fasthttp.StatusOK, "positions", func(ctx context.Context, o *httpx.Output) error {
		o.Buf = append(httpx.AppendString(append(o.Buf, `{"consumerGroup":`...), q.group), `,"entries":[`...)
		err := q.each(ctx, b, tenant, func(part []broker.StoredPosition) error { return httpx.AppendEach(o, part, appendStoredPosition) })
		o.Text("]}")
		return err
	})
}

func (q *positionsQuery) readMember(key string, v jsonscan.Value) error {
	switch key {
	case "consumerGroup":
		return httpx.ReadText(key, v, &q.group)
	case "entries":
		q.entries = []broker.StoredPosition{}
		return httpx.ReadObjects(key, v, maxPositionEntries, errTooManyPositionEntries, q.readEntry)
	}
	return httpx.ErrUnknown
}

func (q *positionsQuery) readEntry(v jsonscan.Value) error {
	var e broker.StoredPosition
	var queue *string
	err := q.entry.ReadMembers(v, func(key string, v jsonscan.Value) error {
		if key != "queue" && key != "partition" {
			return httpx.ErrUnknown
		}
		return readQueueOrPartition(key, v, &queue, &e.Partition)
	})
	if err != nil {
		return err
	}
	if queue == nil {
		return httpx.ErrNoQueue
	}
	e.Queue = *queue
	q.entries = append(q.entries, e)
	return nil
}

// each passes the positions that the query asks for to visit.
func (q *positionsQuery) each(ctx context.Context, b *broker.Broker, tenant queend.ID, visit func([]broker.StoredPosition) error) error {
	if q.entries == nil {
		return b.EachPosition(ctx, tenant, q.group, visit)
	}
	if err := b.ReadPositions(ctx, tenant, q.group, q.entries); err != nil {
		return err
	}
	return visit(q.entries)
}

func appendStoredPosition(dst []byte, p *broker.StoredPosition) []byte {
	dst = openEntry(dst, p.Queue, p.Partition)
	if !p.Found {
		return append(httpx.AppendNull(dst, "offset"), '}')
	}
	dst = httpx.AppendInt(dst, "offset", int64(p.Offset))
	return append(httpx.AppendText(dst, "metadata", p.Metadata), '}')
}

// readPositions consumes the array at the scanner, which is the rider of a transaction. An invalid
// position is a rollbackError, unlike invalid JSON (X9).
func readPositions(s *jsonscan.Scanner, at httpx.Place) (positions []broker.Position, err error) {
	list, err := s.Value()
	if err != nil {
		return nil, err
	}
	err = httpx.ReadObjects("positions", list, broker.MaxPositions, errTooManyPositions, func(v jsonscan.Value) error {
		p, err := readPosition(v, at)
		positions = append(positions, p)
		return err
	})
	if err != nil {
		return nil, rollbackError{err}
	}
	return positions, nil
}

func readPosition(v jsonscan.Value, at httpx.Place) (p broker.Position, err error) {
	var queue *string
	var offset int64
	hasOffset := false
	s := v.Scanner()
	err = s.Object(func(name []byte) error {
		v, err := s.Value()
		key := string(name)
		if key == "offset" { // the only member for which null differs from absent
			hasOffset, p.Forget, offset = true, v.Kind == jsonscan.Null, 0
		}
		if err != nil || v.Kind == jsonscan.Null {
			return err
		}
		switch key {
		case "queue", "partition":
			return readQueueOrPartition(key, v, &queue, &p.Partition)
		case "consumerGroup":
			return httpx.ReadText(key, v, &p.Group)
		case "subscriptionMode":
			return httpx.ReadText(key, v, &p.Mode)
		case "offset":
			return httpx.ReadInt(key, v, &offset)
		case "metadata":
			if p.Metadata, err = v.String(); err != nil {
				return fmt.Errorf("metadata is %w", err)
			}
		default:
			at.Ignore(key, v.Kind)
		}
		return nil
	})
	switch {
	case err != nil:
		return p, err
	case queue == nil:
		return p, httpx.ErrNoQueue
	case !hasOffset:
		return p, errors.New("offset is required: a whole number, or null to forget the cursor")
	}
	p.Queue, p.Offset = *queue, queend.Offset(offset)
	return p, nil
}
