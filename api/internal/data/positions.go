package data

import (
	"context"
	"errors"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
)

type positionsBody struct {
	Group string `json:"consumerGroup"`
	// Without entries, the response has all positions of the group.
	Entries httpx.List[positionEntry, inspect.StoredPosition] `json:"entries,omitempty" max:"65536"`
}

type positionEntry struct{ address }

func (e positionEntry) Check() (inspect.StoredPosition, error) {
	return inspect.StoredPosition{Queue: e.Queue, Partition: string(e.Partition)}, nil
}

var _ = Routes.Add("POST /api/v1/consumer-groups/positions", httpx.ReadOnly, httpx.ByHandler,
	httpx.Answer("positions", listPositions).Reading(positionsBody{}), httpx.ManyItems)

// listPositions follows rule X17.
func listPositions(_ context.Context, r *httpx.Request) (httpx.Streamed, error) {
	var q positionsBody
	err := r.Decode(&q)
	if err == nil && q.Group == "" {
		err = r.InvalidBody(errors.New("consumerGroup is required"))
	}
	if err != nil {
		return nil, httpx.Invalid(err.Error()) // this route has the code bad_request for a bad body too
	}
	if !mayUseAll(r, q.Entries, func(e *inspect.StoredPosition) string { return e.Queue }) {
		return nil, httpx.ErrResponded
	}
	b, tenant := r.Broker, r.Tenant
	return func(ctx context.Context, o *httpx.Output) error {
		o.Buf = append(httpx.AppendString(append(o.Buf, `{"consumerGroup":`...), q.Group), `,"entries":[`...)
		write := func(part []inspect.StoredPosition) error { return httpx.AppendEach(o, part, appendStoredPosition) }
		var err error
		if q.Entries == nil {
			err = b.Query.EachPosition(ctx, tenant, q.Group, write)
		} else if err = b.Query.ReadPositions(ctx, tenant, q.Group, q.Entries); err == nil {
			err = write(q.Entries)
		}
		o.Text("]}")
		return err
	}, nil
}

func appendStoredPosition(dst []byte, p *inspect.StoredPosition) []byte {
	dst = openEntry(dst, p.Queue, p.Partition)
	if !p.Found {
		return append(httpx.AppendNull(dst, "offset"), '}')
	}
	dst = httpx.AppendInt(dst, "offset", int64(p.Offset))
	return append(httpx.AppendText(dst, "metadata", p.Metadata), '}')
}

// readPositions consumes the array at the scanner, which is the rider of a transaction. An invalid
// position is a rollbackError, unlike invalid JSON (X9).
func readPositions(s *jsonscan.Scanner, at httpx.Place) ([]consume.Position, error) {
	list, err := s.Value()
	if err != nil {
		return nil, err
	}
	var positions httpx.List[PositionOperation, consume.Position]
	err = positions.Decode(httpx.Field{Key: "positions", Value: list, Inner: at, Max: consume.MaxPositions})
	if err != nil {
		return nil, rollbackError{err}
	}
	return positions, nil
}

// PositionOperation is a position in a transaction.
type PositionOperation struct {
	address
	Group    string     `json:"consumerGroup"`
	Offset   *newOffset `json:"offset" body:"null" schema:"integer or null"`
	Metadata httpx.Text `json:"metadata,omitempty"`
	Mode     string     `json:"subscriptionMode,omitempty"`
}

func (p PositionOperation) Check() (consume.Position, error) {
	if p.Offset == nil {
		return consume.Position{}, errors.New("offset is required: a whole number, or null to forget the cursor")
	}
	return consume.Position{
		Queue: p.Queue, Partition: string(p.Partition), Group: p.Group, Mode: p.Mode, Metadata: string(p.Metadata),
		Offset: queend.Offset(p.Offset.next), Forget: p.Offset.forget,
	}, nil
}

// newOffset is the next offset of a group, or null to forget its cursor.
type newOffset struct {
	next   int64
	forget bool
}

func (o *newOffset) Decode(f httpx.Field) error {
	if f.Value.Kind == jsonscan.Null {
		o.forget = true
		return nil
	}
	return httpx.ReadInt(f.Key, f.Value, &o.next)
}
