package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// postgresPeer is PostgreSQL with a table as the queue.
type postgresPeer struct{ process *process.Process }

// postgresSettings differ from the defaults of PostgreSQL.
var postgresSettings = []string{"fsync=on", "synchronous_commit=on", "shared_buffers=1GB", "max_wal_size=8GB", "checkpoint_timeout=30min",
	"max_connections=200", "unix_socket_directories=", "listen_addresses=127.0.0.1"}

func newPostgres(_ *Factory, dir string, _ load.Shape) (load.System, error) {
	programs, err := PostgresPrograms()
	if err != nil {
		return nil, err
	}
	owner, err := unprivileged("postgres")
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir, "data")
	if err := initPostgres(programs, data, owner); err != nil {
		return nil, err
	}
	p := &process.Process{Dir: dir, Target: client.NewTarget(), Ready: postgresReady, User: owner, Tree: true, StopBy: syscall.SIGINT, KillBy: syscall.SIGQUIT}
	p.Args = func(port string) (string, []string, []string) {
		args := []string{"-D", data, "-p", port}
		for _, s := range postgresSettings {
			args = append(args, "-c", s)
		}
		return filepath.Join(programs, "postgres"), args, nil
	}
	return &postgresPeer{p}, nil
}

// PostgresPrograms is the directory of the newest installed version.
func PostgresPrograms() (string, error) {
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if err == nil && len(found) > 0 {
		slices.Sort(found)
		return filepath.Dir(found[len(found)-1]), nil
	}
	if path, err := exec.LookPath("postgres"); err == nil {
		return filepath.Dir(path), nil
	}
	return "", &load.MissingError{Why: "postgresql is not installed (make bench installs it)"}
}

// unprivileged returns the user to run a program as that refuses to run as root, or nil for the
// current user.
func unprivileged(name string) (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, &load.MissingError{Why: fmt.Sprintf("it does not run as root, and there is no user %s: %v", name, err)}
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err1, err2)
}

// initPostgres makes a data directory that belongs to owner.
func initPostgres(programs, data string, owner *syscall.Credential) error {
	if err := os.MkdirAll(data, 0o700); err != nil {
		return err
	}
	if owner != nil {
		if err := openTo(data, owner); err != nil {
			return err
		}
	}
	cmd := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "-U", "bench", "-A", "trust", "--no-locale", "-E", "UTF8")
	cmd.Dir = data
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: owner}
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, text)
	}
	return nil
}

// openTo makes owner the owner of dir and lets it traverse the parent directories that bench
// created.
func openTo(dir string, owner *syscall.Credential) error {
	if err := os.Chown(dir, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	for up := filepath.Dir(dir); len(up) > 1; up = filepath.Dir(up) {
		info, err := os.Stat(up)
		if err != nil {
			return err
		}
		if info.Mode()&0o001 == 0 {
			if err := os.Chmod(up, info.Mode()|0o011); err != nil {
				return err
			}
		}
	}
	return nil
}

func postgresURL(addr string) string {
	return "postgres://bench@" + addr + "/postgres?sslmode=disable"
}

func postgresReady(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := pgx.Connect(ctx, postgresURL(addr))
	if err != nil {
		return false
	}
	_ = c.Close(ctx)
	return true
}

func (p *postgresPeer) Promise() string {
	return "an insert is answered after its commit is synced (fsync on, synchronous_commit on), which commits that wait at the same moment share; a batch is one INSERT of arrays, prepared, one transaction; consumers delete the oldest rows that are not locked (FOR UPDATE SKIP LOCKED) and commit once they are done with them; no order within a partition across consumers, no detection of duplicates; autovacuum on, shared_buffers 1 GB, max_wal_size 8 GB"
}

func (p *postgresPeer) Server() *process.Process { return p.process }

func (p *postgresPeer) Ordered() bool { return false }

func (p *postgresPeer) Close() {}

func (p *postgresPeer) connect(ctx context.Context) (*pgx.Conn, error) {
	addr, err := p.process.Target.Wait(ctx)
	if err != nil {
		return nil, err
	}
	return pgx.Connect(ctx, postgresURL(addr))
}

func (p *postgresPeer) Open(ctx context.Context, _ int) error {
	c, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	_, err = c.Exec(ctx, "CREATE TABLE messages (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, lane int NOT NULL, payload text NOT NULL)")
	return err
}

func (p *postgresPeer) Producer(ctx context.Context, batch int) (load.Producer, error) {
	c, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	text := "INSERT INTO messages (lane, payload) SELECT * FROM unnest($1::int[], $2::text[])"
	if batch == 1 {
		text = "INSERT INTO messages (lane, payload) VALUES ($1, $2)"
	}
	if _, err := c.Prepare(ctx, "push", text); err != nil {
		return nil, err
	}
	return &postgresProducer{conn: c}, nil
}

// postgresProducer inserts a batch with one statement.
type postgresProducer struct {
	conn       *pgx.Conn
	partitions []int32
	payloads   []string
}

func (p *postgresProducer) Close() { closePostgres(p.conn) }

// closePostgres closes the connection, gracefully if possible.
func closePostgres(c *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Close(ctx)
}

func (p *postgresProducer) Push(items []load.Slot, at int64) error {
	ctx := context.Background()
	if len(items) == 1 {
		_, err := p.conn.Exec(ctx, "push", int32(items[0].Partition), string(load.NewPayload(items[0], at)))
		return err
	}
	p.partitions, p.payloads = p.partitions[:0], p.payloads[:0]
	for _, s := range items {
		p.partitions = append(p.partitions, int32(s.Partition))
		p.payloads = append(p.payloads, string(load.NewPayload(s, at)))
	}
	tag, err := p.conn.Exec(ctx, "push", p.partitions, p.payloads)
	if err == nil && tag.RowsAffected() != int64(len(items)) {
		err = fmt.Errorf("an insert of %d rows made %d", len(items), tag.RowsAffected())
	}
	return err
}

func (p *postgresPeer) Consumer(ctx context.Context, _ int, how load.Consumption) (load.Consumer, error) {
	c, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	_, err = c.Prepare(ctx, "take", "DELETE FROM messages WHERE id = ANY (ARRAY(SELECT id FROM messages ORDER BY id LIMIT $1 FOR UPDATE SKIP LOCKED)) RETURNING payload")
	if err != nil {
		return nil, err
	}
	return &postgresConsumer{conn: c, batch: how.Batch, wait: how.Wait}, nil
}

// postgresPoll is how long a consumer waits before it queries an empty table again.
const postgresPoll = 2 * time.Millisecond

// postgresConsumer deletes rows in a transaction and commits it when it is done
// with them.
type postgresConsumer struct {
	conn  *pgx.Conn
	batch int
	wait  time.Duration
}

func (c *postgresConsumer) Close() { closePostgres(c.conn) }

func (c *postgresConsumer) Take(in *load.Intake) error {
	ctx := context.Background()
	for end := in.Clock.Now() + int64(c.wait); ; time.Sleep(postgresPoll) {
		n, err := c.once(ctx, in)
		if err != nil || n > 0 || in.Clock.Now() >= end {
			return err
		}
	}
}

// once takes the rows that are available now.
func (c *postgresConsumer) once(ctx context.Context, in *load.Intake) (n int, err error) {
	began := in.Clock.Now()
	var b pgx.Batch
	b.Queue("BEGIN")
	b.Queue("take", c.batch)
	results := c.conn.SendBatch(ctx, &b)
	if _, err = results.Exec(); err != nil {
		return 0, errors.Join(err, results.Close())
	}
	rows, err := results.Query()
	if err != nil {
		return 0, errors.Join(err, results.Close())
	}
	for rows.Next() {
		if n == 0 {
			in.Arrived(began)
		}
		if err := in.Message(rows.RawValues()[0]); err != nil {
			rows.Close()
			return n, errors.Join(err, results.Close())
		}
		n++
	}
	if err := errors.Join(rows.Err(), results.Close()); err != nil {
		return n, err
	}
	in.Flush()
	_, err = c.conn.Exec(ctx, "COMMIT")
	return n, err
}

func (p *postgresPeer) Audit(ctx context.Context, _ int, message func([]byte) error) error {
	c, err := p.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	rows, err := c.Query(ctx, "SELECT payload FROM messages ORDER BY id")
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := message(rows.RawValues()[0]); err != nil {
			return err
		}
	}
	return rows.Err()
}
