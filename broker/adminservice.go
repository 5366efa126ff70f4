package broker

// adminService carries out administrative changes.
type adminService struct {
	*engine
	spool       *spool
	store       *storage
	scanner     *scanner
	producer    *produceService
	deadLetters *deadLetterService
}

// newAdminService returns a adminService.
func newAdminService(e *engine, sp *spool, st *storage, sc *scanner, producer *produceService, deadLetters *deadLetterService) *adminService {
	return &adminService{engine: e, spool: sp, store: st, scanner: sc, producer: producer, deadLetters: deadLetters}
}
