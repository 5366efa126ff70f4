package api

var streamOperations = map[string]operation{
	"POST /streams/v1/queries":      {id: "registerQuery", body: anything{}, ok: anything{}},
	"POST /streams/v1/state/get":    {id: "streamState", body: anything{}, ok: anything{}},
	"POST /streams/v1/cycle":        {id: "streamCycle", body: anything{}, ok: anything{}},
	"GET /api/v1/resources/streams": {id: "listQueries", query: "after:string limit:integer", ok: anything{}},
}
