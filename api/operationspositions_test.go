package api

var positionOperations = map[string]operation{
	"POST /api/v1/consumer-groups/positions": {id: "positions", body: anything{}, ok: anything{}},
}

// positionOperation is a position in a transaction.
type positionOperation map[string]any
