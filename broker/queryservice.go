package broker

// queryService answers the requests that change nothing.
type queryService struct {
	*engine
	store       *storage
	scanner     *scanner
	traffic     *trafficRecorder
	delivery    *dispatcher
	deadLetters *deadLetterService
}

// newQueryService returns a queryService.
func newQueryService(e *engine, st *storage, sc *scanner, tr *trafficRecorder, dl *dispatcher, deadLetters *deadLetterService) *queryService {
	return &queryService{engine: e, store: st, scanner: sc, traffic: tr, delivery: dl, deadLetters: deadLetters}
}
