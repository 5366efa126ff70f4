package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"queend"
)

// After the TLS handshake the dialer sends a hello, and the other side replies. Both are little
// endian, and need no checksum because TLS has one:
//
//	0          4             6            8
//	| "QNPR"   | version u16 | length u16 | body |
//
// Every version keeps this envelope and the reply, so that it can tell any other why it refuses
// it. The body of a hello in version 1:
//
//	0            16          20         28       36        37
//	| cluster id | group u32 | from u64 | to u64 | kind u8 | address |
//
// The body of a reply is replyAdmitted or replyRefused, followed by text: the reason for a
// refusal, or the instance of the Transport for kindProbe.
const (
	magic           = "QNPR"
	protocolVersion = 1
	envelopeBytes   = 8
	helloFixedBytes = 37
	maxBody         = 2048

	replyAdmitted = 1
	replyRefused  = 2
)

// Kind is what a connection is for.
type Kind uint8

// The numbers are on the wire: add at the end, never reuse.
const (
	KindControl  Kind = iota + 1 // heartbeats, votes, responses and reports
	KindEntries                  // MsgApp
	KindSnapshot                 // the files of a snapshot
	KindForward                  // requests of clients, on their way to the leader
	KindJoin                     // a request to become a member
	kindProbe                    // Transport.ReachesItself
)

func (k Kind) String() string {
	if k < KindControl || k > kindProbe {
		return fmt.Sprintf("kind %d", uint8(k))
	}
	return [...]string{"control", "entries", "snapshot", "forward", "join", "probe"}[k-KindControl]
}

func (k Kind) isStream() bool { return k == KindControl || k == KindEntries }

// Hello is what a dialer says about itself and the connection.
type Hello struct {
	Cluster queend.ID
	Group   uint32 // the Raft group; any but 0 is refused
	From    uint64
	To      uint64 // 0 means whichever member is at the address
	Address string // the dialer's advertised address; printable, but not checked otherwise
	Kind    Kind
}

// Refused is the error of a connection that an authenticated peer did not admit.
type Refused struct {
	Reason string // the peer's text, without control characters
}

func (r Refused) Error() string { return "refused by the peer: " + r.Reason }

// As lets errors.As find a refusal with a target of type *Refused as well as Refused.
func (r Refused) As(target any) bool {
	p, ok := target.(**Refused)
	if ok {
		*p = &r
	}
	return ok
}

var errNotPeer = errors.New("the other side does not speak the peer protocol of queend")

func envelope(body []byte) []byte {
	b := binary.LittleEndian.AppendUint16([]byte(magic), protocolVersion)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...)
}

// readEnvelope reads no byte past the body, because the connection may be handed on.
func readEnvelope(r io.Reader) (version uint16, body []byte, err error) {
	var head [envelopeBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.LittleEndian.Uint16(head[6:])
	if string(head[:4]) != magic || length > maxBody {
		return 0, nil, errNotPeer
	}
	body = make([]byte, length)
	_, err = io.ReadFull(r, body)
	return binary.LittleEndian.Uint16(head[4:]), body, err
}

func (h Hello) encode() []byte {
	b := binary.LittleEndian.AppendUint32(h.Cluster[:], h.Group)
	b = binary.LittleEndian.AppendUint64(b, h.From)
	b = binary.LittleEndian.AppendUint64(b, h.To)
	b = append(b, byte(h.Kind))
	return envelope(append(b, h.Address...))
}

// parseHello decodes the body of a hello. Its errors are reasons to send to the dialer.
func parseHello(version uint16, body []byte) (Hello, error) {
	if version != protocolVersion {
		return Hello{}, fmt.Errorf("the dialer speaks version %d of the peer protocol and the listener version %d: run compatible releases of queend", version, protocolVersion)
	}
	if len(body) < helloFixedBytes || len(body) > helloFixedBytes+maxAddress {
		return Hello{}, fmt.Errorf("a hello cannot be %d bytes long", len(body))
	}
	h := Hello{
		Cluster: queend.ID(body),
		Group:   binary.LittleEndian.Uint32(body[16:]),
		From:    binary.LittleEndian.Uint64(body[20:]),
		To:      binary.LittleEndian.Uint64(body[28:]),
		Kind:    Kind(body[36]),
		Address: string(body[helloFixedBytes:]),
	}
	switch {
	case h.Group != 0:
		return Hello{}, fmt.Errorf("there is no Raft group %d, only group 0", h.Group)
	case h.Kind < KindControl || h.Kind > kindProbe:
		return Hello{}, fmt.Errorf("connections of %s are not known", h.Kind)
	case h.Kind.isStream() && h.From == 0:
		return Hello{}, fmt.Errorf("a %s connection needs a member id", h.Kind)
	case Printable(h.Address) != h.Address:
		return Hello{}, errors.New("the dialer's address is not printable text")
	}
	return h, nil
}

func writeReply(w io.Writer, status byte, text string) error {
	_, err := w.Write(envelope(append([]byte{status}, text[:min(len(text), maxBody-1)]...)))
	return err
}

// readReply returns the text of an admission, or a Refused error.
func readReply(r io.Reader) (string, error) {
	_, body, err := readEnvelope(r)
	switch {
	case err != nil:
		return "", err
	case len(body) > 0 && body[0] == replyAdmitted:
		return string(body[1:]), nil
	case len(body) > 0 && body[0] == replyRefused:
		return "", Refused{Printable(string(body[1:]))}
	}
	return "", errNotPeer
}

// Printable replaces whatever in a peer's text could control a terminal or forge a log line.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}
