package peer

import (
	"crypto/tls"
	"net"
	"sync"
	"time"
)

const (
	tlsRecordBytes = 16 << 10
	// writeChunk is how much is encrypted and then written with one system call. It fits the CPU's
	// cache, and lets the peer decrypt one chunk while the next is encrypted.
	writeChunk = 256 << 10
)

// batchConn lies under a TLS connection, and joins the records of a large write. Package tls
// alone makes a system call for every 16 KiB.
type batchConn struct {
	net.Conn

	mu      sync.Mutex // A read of the TLS connection may write too, such as an alert.
	holding bool
	held    []byte
}

func (c *batchConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.holding {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

// writeThrough writes p to conn, the TLS connection on top of c, with one write to the network.
func (c *batchConn) writeThrough(conn *tls.Conn, p []byte) error {
	if len(p) <= tlsRecordBytes {
		_, err := conn.Write(p)
		return err
	}
	c.mu.Lock()
	c.holding, c.held = true, c.held[:0]
	c.mu.Unlock()
	_, err := conn.Write(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holding = false
	if err == nil {
		_, err = c.Conn.Write(c.held)
	}
	return err
}

// silenceReader fails a read for which nothing arrives within the limit. Time between reads
// does not count.
type silenceReader struct {
	conn    net.Conn
	limit   time.Duration
	renewed time.Time
}

func (r *silenceReader) Read(p []byte) (int, error) {
	// Moving the deadline costs more than most reads, so it may fall short by a sixteenth.
	if time.Since(r.renewed) > r.limit/16 {
		r.renewed = time.Now()
		if err := r.conn.SetReadDeadline(r.renewed.Add(r.limit)); err != nil {
			return 0, err
		}
	}
	return r.conn.Read(p)
}
