package broker

// deadLetterService files, lists, deletes and replays dead letters.
type deadLetterService struct {
	*engine
	store    *storage
	scanner  *scanner
	producer *produceService
}

// newDeadLetterService returns a deadLetterService.
func newDeadLetterService(e *engine, st *storage, sc *scanner, producer *produceService) *deadLetterService {
	return &deadLetterService{engine: e, store: st, scanner: sc, producer: producer}
}
