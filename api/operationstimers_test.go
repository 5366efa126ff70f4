package api

var timerOperations = map[string]operation{
	"POST /api/v1/timers":                    {id: "timers", body: anything{}, ok: anything{}, failed: rejection{}},
	"DELETE /api/v1/timers/:queue/*timerKey": {id: "cancelTimer", query: "txn:string", ok: anything{}, failed: rejection{}},
	"GET /api/v1/timers/:queue/*timerKey":    {id: "peekTimer", ok: anything{}, failed: rejection{}},
	"GET /api/v1/timers/:queue":              {id: "listTimers", query: "after:string limit:integer mode:string prefix:string", ok: anything{}, failed: rejection{}},
	"GET /api/v1/resources/timers":           {id: "timerQueues", ok: anything{}, failed: rejection{}},
}

// timerOperation is an operation in a batch or a transaction.
type timerOperation map[string]any
