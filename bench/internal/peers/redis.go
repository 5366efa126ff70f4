package peers

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// RedisName is the name of the Redis peer in scenario files. ValkeyName is its name in the
// results if Valkey takes its place.
const (
	RedisName  = "redis-always"
	ValkeyName = "valkey-always"
)

// RedisProgram returns the server that runs as the Redis peer: "Valkey" if it is installed, and
// otherwise "Redis". The path is empty if neither is installed.
func RedisProgram() (product, path string) {
	if path, err := exec.LookPath("valkey-server"); err == nil {
		return "Valkey", path
	}
	if path, err := exec.LookPath("redis-server"); err == nil {
		return "Redis", path
	}
	return "Redis", ""
}

// redisPeer is Valkey or Redis with a stream per partition, unless the load sets a number of streams.
type redisPeer struct {
	product string
	payload []byte // the template
	process *process.Process
	streams int
	window  time.Duration // 0 keeps messages forever
}

func newRedis(_ *Factory, dir string, s load.Shape) (load.System, error) {
	product, path := RedisProgram()
	if path == "" {
		return nil, &load.MissingError{Why: "neither Valkey nor Redis is installed (make bench installs Redis)"}
	}
	rewriteAt := "0"
	if s.WindowSeconds > 0 {
		rewriteAt = "100" // the default; only a rewrite removes trimmed messages from the file
	}
	args := func(port string) (string, []string, []string) {
		return path, []string{"--port", port, "--bind", "127.0.0.1", "--dir", dir, "--daemonize", "no",
			"--appendonly", "yes", "--appendfsync", "always", "--save", "",
			"--auto-aof-rewrite-percentage", rewriteAt}, nil
	}
	p := &process.Process{Dir: dir, Target: client.NewTarget(), Ready: redisReady, Args: args}
	p.Tree = s.WindowSeconds > 0 // a child rewrites the file
	return &redisPeer{product, s.PayloadTemplate(), p, s.Streams, time.Duration(s.WindowSeconds) * time.Second}, nil
}

func redisReady(ctx context.Context, addr string) bool {
	c, err := dialRESP(ctx, addr)
	if err != nil {
		return false
	}
	defer c.close()
	_ = c.net.SetDeadline(time.Now().Add(2 * time.Second)) //nolint:errcheck // if it fails, so does the write
	if _, err := c.net.Write([]byte("PING\r\n")); err != nil {
		return false
	}
	line, err := c.line()
	return err == nil && string(line) == "+PONG"
}

func (r *redisPeer) Promise() string {
	upkeep := "no rewrite of the file"
	if r.window > 0 {
		upkeep = fmt.Sprintf("streams trimmed to %v every second, the file rewritten when it has doubled "+
			"(by a child, whose CPU time and memory are counted)", r.window)
	}
	return "the server is " + r.product + "; an XADD is answered after the append-only file is synced " +
		"(appendonly yes, appendfsync always), once for all commands that one turn of the event loop " +
		"has read; a batch is one pipeline, not atomic; consumers have streams of their own, one XREADGROUP " +
		"over all of them, its messages acknowledged by XACK in the same pipeline as the next read; " +
		"no snapshots, " + upkeep + "; no detection of duplicates"
}

func (r *redisPeer) Server() *process.Process { return r.process }

func (r *redisPeer) Ordered() bool { return true }

func (r *redisPeer) Close() {}

func (r *redisPeer) dial(ctx context.Context) (*respConn, error) {
	addr, err := r.process.Target.Wait(ctx)
	if err != nil {
		return nil, err
	}
	return dialRESP(ctx, addr)
}

// Open makes the streams with their group.
func (r *redisPeer) Open(ctx context.Context, partitions int) error {
	c, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	partitions = cmp.Or(r.streams, partitions)
	for first := 0; first < partitions; first += 1000 {
		var out []byte
		n := min(1000, partitions-first)
		for partition := first; partition < first+n; partition++ {
			out = appendCommand(out, "XGROUP", "CREATE", load.PartitionName(partition), loadGroup, "0", "MKSTREAM")
		}
		if _, err := c.net.Write(out); err != nil {
			return err
		}
		for range n {
			if _, err := c.line(); err != nil {
				return err
			}
		}
	}
	return nil
}

// appendCommand appends a command in the protocol of Redis.
func appendCommand(dst []byte, words ...string) []byte {
	dst = fmt.Appendf(dst, "*%d\r\n", len(words))
	for _, w := range words {
		dst = fmt.Appendf(dst, "$%d\r\n%s\r\n", len(w), w)
	}
	return dst
}

func (r *redisPeer) Producer(ctx context.Context, batch int) (load.Producer, error) {
	c, err := r.dial(ctx)
	if err != nil {
		return nil, err
	}
	p := &redisProducer{conn: c, size: len(r.payload), streams: r.streams}
	for range batch {
		p.request = appendCommand(p.request, "XADD", load.PartitionName(0), "*", "d", string(r.payload))
		p.payloads = append(p.payloads, len(p.request)-p.size-2)
		p.partitions = append(p.partitions, bytes.LastIndex(p.request, []byte(load.PartitionName(0)+"\r\n"))+1)
	}
	return p, nil
}

// redisProducer sends a pipeline that it builds once, overwriting only the parts that change.
type redisProducer struct {
	size                 int // of a payload
	streams              int
	conn                 *respConn
	request              []byte
	partitions, payloads []int
}

func (p *redisProducer) Close() { p.conn.close() }

func (p *redisProducer) Push(items []load.Slot, at int64) error {
	for i, s := range items {
		load.PutDecimal(p.request[p.partitions[i]:][:load.PartitionDigits], load.StreamOf(s.Partition, p.streams))
		load.FillPayload(p.request[p.payloads[i]:][:p.size], s, at)
	}
	_ = p.conn.net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the write
	if _, err := p.conn.net.Write(p.request); err != nil {
		return err
	}
	for range items {
		if err := p.conn.skipBulk(); err != nil { // the id of the entry
			return err
		}
	}
	return nil
}

func (r *redisPeer) Consumer(ctx context.Context, n int, how load.Consumption) (load.Consumer, error) {
	c, err := r.dial(ctx)
	if err != nil {
		return nil, err
	}
	how.Partitions = cmp.Or(r.streams, how.Partitions)
	var keys []string
	for partition, step := how.Own(n); partition < how.Partitions; partition += step {
		keys = append(keys, load.PartitionName(partition))
	}
	words := []string{"XREADGROUP", "GROUP", loadGroup, "c" + strconv.Itoa(n), "COUNT", strconv.Itoa(max(1, (how.Batch+len(keys)-1)/len(keys)))}
	if how.Wait > 0 {
		words = append(words, "BLOCK", strconv.FormatInt(how.Wait.Milliseconds(), 10))
	}
	words = append(append(words, "STREAMS"), keys...)
	for range keys {
		words = append(words, ">")
	}
	return &redisConsumer{
		conn: c, read: appendCommand(nil, words...), limit: client.CallLimit + how.Wait, keys: keys, window: r.window,
	}, nil
}

// redisConsumer reads the streams assigned to it.
type redisConsumer struct {
	conn  *respConn
	read  []byte
	out   []byte // acks of the last read
	acks  int    // commands in out
	limit time.Duration

	keys    []string // of its streams
	window  time.Duration
	trimmed time.Time
}

// trim adds an XTRIM of each stream to the acks once a second, which is less work than trimming in every XADD.
func (c *redisConsumer) trim() {
	if c.window == 0 || time.Since(c.trimmed) < time.Second {
		return
	}
	c.trimmed = time.Now()
	oldest := strconv.FormatInt(c.trimmed.Add(-c.window).UnixMilli(), 10)
	for _, key := range c.keys {
		c.out = appendCommand(c.out, "XTRIM", key, "MINID", "~", oldest)
		c.acks++
	}
}

func (c *redisConsumer) Close() { c.conn.close() }

func (c *redisConsumer) Take(in *load.Intake) error {
	_ = c.conn.net.SetDeadline(time.Now().Add(c.limit)) //nolint:errcheck // if it fails, so does the write
	c.trim()
	began := in.Clock.Now()
	if _, err := c.conn.net.Write(append(c.out, c.read...)); err != nil {
		return err
	}
	for range c.acks {
		if _, err := c.conn.number(':'); err != nil {
			return err
		}
	}
	c.out, c.acks = c.out[:0], 0
	streams, err := c.conn.number('*')
	if err != nil || streams < 0 {
		return err
	}
	in.Arrived(began)
	for range streams {
		if err := c.stream(in); err != nil {
			return err
		}
	}
	in.Flush()
	return nil
}

// Settle sends the acks that were held back for the next read.
func (c *redisConsumer) Settle() error {
	if c.acks == 0 {
		return nil
	}
	if _, err := c.conn.net.Write(c.out); err != nil {
		return err
	}
	for range c.acks {
		if _, err := c.conn.number(':'); err != nil {
			return err
		}
	}
	c.out, c.acks = c.out[:0], 0
	return nil
}

// stream checks the messages of one stream in a reply and prepares their ack.
func (c *redisConsumer) stream(in *load.Intake) error {
	if n, err := c.conn.number('*'); err != nil || n != 2 {
		return errors.Join(err, errRESP)
	}
	key, err := c.conn.bulk(nil)
	if err != nil {
		return err
	}
	entries, err := c.conn.number('*')
	if err != nil {
		return err
	}
	c.out = fmt.Appendf(c.out, "*%d\r\n", entries+3)
	c.out = fmt.Appendf(c.out, "$4\r\nXACK\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(key), key, len(loadGroup), loadGroup)
	c.acks++
	for range entries {
		if n, err := c.conn.number('*'); err != nil || n != 2 {
			return errors.Join(err, errRESP)
		}
		size, err := c.conn.number('$')
		if err != nil {
			return err
		}
		c.out = append(strconv.AppendInt(append(c.out, '$'), int64(size), 10), "\r\n"...)
		if c.out, err = c.conn.appendBytes(c.out, size); err != nil {
			return err
		}
		c.out = append(c.out, "\r\n"...)
		if n, err := c.conn.number('*'); err != nil || n != 2 {
			return errors.Join(err, errRESP)
		}
		if err := c.conn.skipBulk(); err != nil {
			return err
		}
		if err := c.conn.payload(in.Message); err != nil {
			return err
		}
	}
	return nil
}

// Audit reads every stream with XRANGE.
func (r *redisPeer) Audit(ctx context.Context, partitions int, message func([]byte) error) error {
	c, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	for partition := range cmp.Or(r.streams, partitions) {
		from := "-"
		for from != "" {
			if from, err = c.rangeFrom(load.PartitionName(partition), from, message); err != nil {
				return fmt.Errorf("stream %s: %w", load.PartitionName(partition), err)
			}
		}
	}
	return nil
}

// rangeFrom reads a page of a stream and returns where the next one begins.
func (c *respConn) rangeFrom(key, from string, message func([]byte) error) (next string, err error) {
	if _, err := c.net.Write(appendCommand(nil, "XRANGE", key, from, "+", "COUNT", "1000")); err != nil {
		return "", err
	}
	entries, err := c.number('*')
	if err != nil {
		return "", err
	}
	var last []byte
	for range entries {
		if n, err := c.number('*'); err != nil || n != 2 {
			return "", errors.Join(err, errRESP)
		}
		if last, err = c.bulk(last[:0]); err != nil {
			return "", err
		}
		if n, err := c.number('*'); err != nil || n != 2 {
			return "", errors.Join(err, errRESP)
		}
		if err := c.skipBulk(); err != nil {
			return "", err
		}
		if err := c.payload(message); err != nil {
			return "", err
		}
	}
	if entries == 0 {
		return "", nil
	}
	return "(" + string(last), nil
}

// respConn is a connection to Redis. It is as minimal as the HTTP client, so that both cost the
// load generator about the same.
type respConn struct {
	net net.Conn
	in  *bufio.Reader
}

var errRESP = errors.New("an answer of Redis has another shape")

func dialRESP(ctx context.Context, addr string) (*respConn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &respConn{net: c, in: bufio.NewReaderSize(c, 64<<10)}, nil
}

func (c *respConn) close() { _ = c.net.Close() } //nolint:errcheck // no response is awaited

// line reads one line and returns an error reply of Redis as an error.
func (c *respConn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	line = bytes.TrimRight(line, "\r\n")
	if len(line) == 0 || line[0] == '-' {
		return nil, fmt.Errorf("an answer of Redis: %q", line)
	}
	return line, nil
}

// number reads a line of the given type and returns its number; a null array has length -1.
func (c *respConn) number(kind byte) (int, error) {
	line, err := c.line()
	if err != nil {
		return 0, err
	}
	if line[0] != kind {
		return 0, fmt.Errorf("%w: %q", errRESP, line)
	}
	return strconv.Atoi(string(line[1:]))
}

// appendBytes appends the next n bytes and skips the line ending after them.
func (c *respConn) appendBytes(dst []byte, n int) ([]byte, error) {
	text, err := c.in.Peek(n + 2)
	if err != nil {
		return dst, err
	}
	dst = append(dst, text[:n]...)
	_, err = c.in.Discard(n + 2)
	return dst, err
}

// bulk appends a string.
func (c *respConn) bulk(dst []byte) ([]byte, error) {
	n, err := c.number('$')
	if err != nil {
		return dst, err
	}
	return c.appendBytes(dst, n)
}

func (c *respConn) skipBulk() error {
	n, err := c.number('$')
	if err != nil {
		return err
	}
	_, err = c.in.Discard(n + 2)
	return err
}

// payload passes a bulk string to message without copying it.
func (c *respConn) payload(message func([]byte) error) error {
	n, err := c.number('$')
	if err != nil {
		return err
	}
	text, err := c.in.Peek(n + 2)
	if err != nil {
		return err
	}
	if err := message(text[:n]); err != nil {
		return err
	}
	_, err = c.in.Discard(n + 2)
	return err
}
