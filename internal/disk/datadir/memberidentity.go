package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"

	"queend"
)

// The file MEMBER has three lines: the magic text with the version, the Identity as JSON, and the
// CRC-32C of the first two lines as eight hex digits.
const (
	identityName  = "queend member "
	identityMagic = identityName + "1\n"
)

// Identity says who a member is. Its id is random and belongs to the directory, so that a new
// directory can never vote in the name of a lost one (CL20).
type Identity struct {
	Cluster queend.ID // zero until a joining member has reached its peer
	Member  uint64
	Address string // at which the other members reach it
	Peer    string // that it joins through; empty for the founder

	// Replaces names the member whose place it takes when it joins, by id or address, if any.
	Replaces string

	// Disqualified is the reason why the member must never run again, if there is one (CL22).
	Disqualified string
}

// identityJSON is Identity as it is stored.
type identityJSON struct {
	Cluster      string `json:"cluster"`
	Member       uint64 `json:"member"`
	Address      string `json:"address"`
	Peer         string `json:"peer,omitempty"`
	Replaces     string `json:"replaces,omitempty"`
	Disqualified string `json:"disqualified,omitempty"`
}

// IdentityFile returns the path of MEMBER.
func (d MemberDir) IdentityFile() string { return filepath.Join(d.Path, "MEMBER") }

// IsIdentity reports whether a file that begins with head is an identity, of any version.
func IsIdentity(head string) bool { return strings.HasPrefix(head, identityName) }

// WriteIdentity stores the identity atomically and durably.
func (d MemberDir) WriteIdentity(id Identity) error {
	text, err := json.Marshal(identityJSON{id.Cluster.String(), id.Member, id.Address, id.Peer, id.Replaces, id.Disqualified})
	if err != nil {
		return err
	}
	return WriteFile(d.IdentityFile(), withChecksum(fmt.Appendf(nil, "%s%s\n", identityMagic, text)))
}

func withChecksum(lines []byte) []byte {
	return fmt.Appendf(bytes.Clone(lines), "%08x\n", crc32.Checksum(lines, crc32.MakeTable(crc32.Castagnoli)))
}

// ReadIdentity returns the stored identity. A missing or invalid file wraps datadir.ErrDamaged.
func (d MemberDir) ReadIdentity() (Identity, error) { return ReadIdentityFile(d.IdentityFile()) }

// ReadIdentityFile is ReadIdentity for a file at any path.
func ReadIdentityFile(path string) (Identity, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return Identity{}, err
	}
	id, err := decodeIdentity(raw)
	if err != nil {
		return Identity{}, fmt.Errorf("%s: %w", path, err)
	}
	return id, nil
}

func decodeIdentity(raw []byte) (Identity, error) {
	lines := raw[:max(len(raw)-len("01234567\n"), 0)]
	if !bytes.Equal(raw, withChecksum(lines)) {
		return Identity{}, fmt.Errorf("%w: the file does not match its checksum", ErrDamaged)
	}
	text, known := bytes.CutPrefix(lines, []byte(identityMagic))
	if !known {
		return Identity{}, ErrFormat
	}
	var stored identityJSON
	err := json.Unmarshal(text, &stored)
	cluster, idErr := queend.ParseID(stored.Cluster)
	if err = errors.Join(err, idErr); err != nil {
		return Identity{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return Identity{cluster, stored.Member, stored.Address, stored.Peer, stored.Replaces, stored.Disqualified}, nil
}
