package harness

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	// MuxUpgrade is the header lines that open a multiplexed connection.
	MuxUpgrade = "Connection: Upgrade\r\nUpgrade: queend-mux"

	muxTimeout = 10 * time.Second // of each read and write
)

// Mux is a client of a multiplexed connection (docs/reference/multiplexing.md). It reads only while a test awaits a
// response, and fails on a malformed frame. One goroutine may write while another reads.
type Mux struct {
	Conn    net.Conn
	Largest int // the longest body of a frame that has been read

	in       *bufio.Reader
	parts    map[int][]byte   // of the responses that have begun
	answered map[int]Response // those that Await has passed over
}

// DialMux opens a multiplexed connection to the broker at a URL, which may have the prefix of a proxy. Each header is a
// line such as "Authorization: x".
func DialMux(base string, headers ...string) (*Mux, error) {
	u, err := url.Parse(base)
	if err != nil {
		return nil, err
	}
	conn, err := net.DialTimeout("tcp", u.Host, muxTimeout)
	if err != nil {
		return nil, err
	}
	lines := append([]string{"GET " + u.Path + "/api/v1/mux HTTP/1.1", "Host: " + u.Host, MuxUpgrade}, headers...)
	m, err := OpenMux(conn, strings.Join(lines, "\r\n")+"\r\n\r\n")
	if err != nil {
		_ = conn.Close() //nolint:errcheck // the first error is the cause
	}
	return m, err
}

// OpenMux sends a request, which frames may follow, and fails unless the response switches the protocol.
func OpenMux(conn net.Conn, request string) (*Mux, error) {
	m := &Mux{Conn: conn, in: bufio.NewReader(conn), parts: map[int][]byte{}, answered: map[int]Response{}}
	if err := conn.SetReadDeadline(time.Now().Add(muxTimeout)); err != nil {
		return nil, err
	}
	if err := m.Send(request); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(m.in, nil)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols || resp.Header.Get("Upgrade") != "queend-mux" {
		return nil, fmt.Errorf("the upgrade got %s with %v", resp.Status, resp.Header)
	}
	return m, nil
}

// CallFrame returns the frame of a call.
func CallFrame(id int, method, target, body string) string {
	return fmt.Sprintf("%d %d %s %s\n%s", id, len(body), method, target, body)
}

// Send writes frames, or any other text, at once.
func (m *Mux) Send(frames ...string) error {
	if err := m.Conn.SetWriteDeadline(time.Now().Add(muxTimeout)); err != nil {
		return err
	}
	_, err := io.WriteString(m.Conn, strings.Join(frames, ""))
	return err
}

// Await returns the response with an id, and keeps those that arrive before it for later.
func (m *Mux) Await(id int) (Response, error) {
	for {
		if resp, found := m.answered[id]; found {
			delete(m.answered, id)
			return resp, nil
		}
		other, resp, err := m.Next()
		if err != nil {
			return Response{}, err
		}
		if _, found := m.answered[other]; found {
			return Response{}, fmt.Errorf("call %d has a second response", other)
		}
		m.answered[other] = resp
	}
}

var brokerLine = regexp.MustCompile(`^(\d+) (\d+) (?:\+|(\d{3})(?: (\[.+\]))?)\n$`)

// Next reads until a response is complete. It returns io.EOF if the connection has ended between two frames.
func (m *Mux) Next() (id int, resp Response, err error) {
	for resp.Status == 0 && err == nil {
		id, resp, err = m.readFrame()
	}
	return id, resp, err
}

// readFrame returns a response without a status for a frame that later ones continue.
func (m *Mux) readFrame() (id int, resp Response, err error) {
	if err := m.Conn.SetReadDeadline(time.Now().Add(muxTimeout)); err != nil {
		return 0, resp, err
	}
	line, err := m.in.ReadString('\n')
	if err != nil && line == "" {
		return 0, resp, err
	}
	fields := brokerLine.FindStringSubmatch(line)
	number := func(i int) int {
		n, _ := strconv.Atoi(fields[i]) //nolint:errcheck // it is digits, or an absent status
		return n
	}
	if fields == nil {
		return 0, resp, fmt.Errorf("the broker has sent the line %.200q", line)
	}
	id, body := number(1), make([]byte, number(2))
	if _, err := io.ReadFull(m.in, body); err != nil {
		return 0, resp, fmt.Errorf("the body of %q: %w", line, err)
	}
	m.Largest = max(m.Largest, len(body))
	m.parts[id] = append(m.parts[id], body...)
	if number(3) == 0 {
		return id, resp, nil
	}
	resp = Response{Status: number(3), Body: m.parts[id]}
	delete(m.parts, id)
	resp.Header, err = parseMuxHeaders(fields[4])
	return id, resp, err
}

func parseMuxHeaders(text string) (http.Header, error) {
	header := http.Header{}
	if text == "" {
		return header, nil
	}
	var pairs [][]string
	if err := json.Unmarshal([]byte(text), &pairs); err != nil {
		return nil, fmt.Errorf("the headers %s: %w", text, err)
	}
	for _, pair := range pairs {
		if len(pair) != 2 || pair[0] != strings.ToLower(pair[0]) {
			return nil, fmt.Errorf("%q is not a name in lower case and a value", pair)
		}
		header.Add(pair[0], pair[1])
	}
	return header, nil
}
