package data

import (
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// Positions handles POST /api/v1/consumer-groups/positions.
func Positions(r *httpx.Request) {
	r.Refuse(&broker.Refusal{Code: broker.CodeNotFound, Text: "no such route"}, "positions")
}

// readPositions consumes the array at the scanner, which is the rider of a transaction. An error that
// is wrapped in rollbackError is answered with status 200.
func readPositions(s *jsonscan.Scanner) (positions []broker.Position, err error) {
	err = s.Array(func(int) error {
		positions = append(positions, broker.Position{})
		return nil
	})
	return positions, err
}

// appendPositionResult appends the members of a result to an object that has others already.
func appendPositionResult(dst []byte, p *broker.Position) []byte {
	return httpx.AppendBool(dst, "success", true)
}
