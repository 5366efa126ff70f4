package adminapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net"
	"time"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/internal/backup"
	"queend/internal/store"
)

// BackupRequest is the optional body of POST /internal/backup.
type BackupRequest struct {
	Have []string `json:"have"` // names of segment files that need not be sent
}

var errHave = errors.New("have must be an array of strings")

var _ = Routes.Add("POST /internal/backup", httpx.AdminOnly, httpx.BrokerWide, httpx.Plain(takeBackup),
	httpx.Strict|httpx.OptionalBody|httpx.NullBody, httpx.Params("localOnly:boolean"), httpx.Audit{Action: "backup"})

// takeBackup streams a full backup in the format of package backup. A refusal is sent before the first byte.
// If the backup fails later, the response ends without its manifest and its final chunk, and if possible with the reason.
func takeBackup(r *httpx.Request) {
	var requested BackupRequest
	var body struct {
		Have json.RawMessage `json:"have"`
	}
	if err := r.Decode(&body); err != nil {
		r.Refuse(err, "backup")
		return
	}
	if body.Have != nil && json.Unmarshal(body.Have, &requested.Have) != nil {
		r.BadBody(errHave)
		return
	}
	take := r.Broker.Backup
	if r.Query.Flag("localOnly", false) {
		take = r.Broker.BackupLocal
	}
	if err := r.Query.Err(); err != nil {
		r.Refuse(err, "backup")
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, in := io.Pipe()
	s := &backupSink{pipe: in, begun: make(chan struct{}), have: map[string]bool{}}
	for _, name := range requested.Have {
		s.have[name] = backup.Keepable(name)
	}
	failed := make(chan error, 1)
	go func() {
		err := take(ctx, s)
		if err == nil {
			err = s.w.Close()
		} else if s.w != nil {
			err = errors.Join(err, s.w.Fail(err))
		}
		failed <- err
		_ = in.CloseWithError(err) // a nil err ends the body normally
	}()
	select {
	case <-s.begun:
		r.Ctx.SetContentType("application/x-tar")
		r.Ctx.SetBodyStream(&backupBody{out, r.Ctx.Conn()}, -1)
	case err := <-failed:
		r.Refuse(err, "backup")
	}
}

// backupSink writes a backup into a pipe.
type backupSink struct {
	pipe  io.Writer
	begun chan struct{}
	have  map[string]bool // files that are listed without their content
	w     *backup.ArchiveWriter
}

func (s *backupSink) Begin(m store.Moment) (err error) {
	close(s.begun)
	s.w, err = backup.NewArchiveWriter(s.pipe, backup.Point{LSN: uint64(m.LSN), Time: m.Time, Bytes: m.Bytes, ObjectsLeftOut: m.ObjectsLeftOut})
	return err
}

func (s *backupSink) Add(name string, size int64, r io.Reader) error {
	if s.have[name] {
		return s.w.Keep(name, size, r)
	}
	return s.w.Add(name, size, r)
}

// backupBody is the reading end of the pipe. Each read restarts the write timeout. fasthttp closes
// it when the client has gone, which ends the backup.
type backupBody struct {
	*io.PipeReader
	conn net.Conn
}

func (b *backupBody) Read(p []byte) (int, error) {
	n, err := b.PipeReader.Read(p) // this may wait long for the bucket
	return n, cmp.Or(b.conn.SetWriteDeadline(time.Now().Add(transport.WriteTimeout)), err)
}
