package data

import (
	"bytes"
	"errors"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/queue/consume"
)

// The handlers here only decode. What follows is the code of the JSON forms (docs/rules/binary-rules.md).

var (
	binaryPush        = httpx.BinaryForm{Magic: PushMagic, Serve: serveBinaryPush}
	binaryTransaction = httpx.BinaryForm{Magic: TransactionMagic, Serve: serveBinaryTransaction}
)

// nameRoute replaces the error of a JSON decoder if the body is the binary form of another route.
func nameRoute(body []byte, err error) error {
	switch {
	case bytes.HasPrefix(body, []byte(PushMagic)):
		return errors.New("it is a binary push; send it to POST /api/v1/push")
	case bytes.HasPrefix(body, []byte(TransactionMagic)):
		return errors.New("it is a binary transaction; send it to POST /api/v1/transaction")
	}
	return err
}

func serveBinaryPush(r *httpx.Request, memory *httpx.Allowance) {
	scratch := pushScratches.Get().(*pushScratch)
	defer scratch.release()
	body, err := decodeBinaryPush(scratch.items, r.Body(), memory)
	switch {
	case errors.Is(err, httpx.ErrResponded):
	case err != nil:
		r.BadBody(err)
	case body.Counts:
		scratch.items = body.Items
		scratch.storeAndCount(r)
	default:
		scratch.items = body.Items
		scratch.store(r)
	}
}

func serveBinaryTransaction(r *httpx.Request, memory *httpx.Allowance) {
	body, err := decodeBinaryTransaction(r.Body(), memory, r.Top(), r.Broker)
	switch {
	case errors.Is(err, httpx.ErrResponded):
	case err != nil:
		badTransaction(r, err)
	default:
		applyTransaction(r, &body)
	}
}

// decodeBinaryTransaction puts the pushes after the operations of the head (B5).
func decodeBinaryTransaction(text []byte, memory binaryMemory, top httpx.Place, b *broker.Broker) (t transactionBody, err error) {
	body, err := decodeBinaryOperations(text, memory)
	if err == nil && len(body.Head) > 0 {
		err = t.read(body.Head, top, b)
	}
	for i := 0; i < len(body.Items) && err == nil; i++ {
		err = t.add(consume.TxnOp{Push: &body.Items[i]})
	}
	t.counts = body.Counts
	return t, err
}
