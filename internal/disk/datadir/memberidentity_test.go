package datadir

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

var example = Identity{
	Cluster: queend.ID{0: 1, 15: 2}, Member: 7, Address: "a:1", Peer: "b:2", Replaces: "c:3", Disqualified: "two\nlines",
}

func storedExample(t testing.TB) (MemberDir, []byte) {
	dir := MemberDir{Path: t.TempDir()}
	assert.NilError(t, dir.WriteIdentity(example))
	raw, err := os.ReadFile(dir.IdentityFile())
	assert.NilError(t, err)
	return dir, raw
}

func TestAnIdentityIsReadAsItWasWritten(t *testing.T) {
	dir, raw := storedExample(t)
	assert.Assert(t, IsIdentity(string(raw)) && !IsIdentity("queend 3\n"))
	for _, want := range []Identity{example, {Member: 1, Address: "a:1"}} {
		assert.NilError(t, dir.WriteIdentity(want))
		got, err := dir.ReadIdentity()
		assert.NilError(t, err)
		assert.Equal(t, got, want)
	}
}

func TestAMissingShortenedOrFlippedIdentityIsDamage(t *testing.T) {
	_, err := MemberDir{Path: t.TempDir()}.ReadIdentity()
	assert.ErrorIs(t, err, ErrDamaged)
	_, raw := storedExample(t)
	for i := range raw {
		_, err := decodeIdentity(raw[:i])
		assert.Assert(t, errors.Is(err, ErrDamaged), "cut at %d: %v", i, err)
		for bit := range 8 {
			flipped := bytes.Clone(raw)
			flipped[i] ^= 1 << bit
			_, err := decodeIdentity(flipped)
			assert.ErrorIs(t, err, ErrDamaged, "bit %d of byte %d", bit, i)
		}
	}
}

func TestAnIdentityOfALaterVersionIsNotDamage(t *testing.T) {
	_, err := decodeIdentity(withChecksum([]byte("queend member 2\n{}\n")))
	assert.Assert(t, errors.Is(err, ErrFormat) && !errors.Is(err, ErrDamaged), err)
}

// FuzzIdentity also decodes its input with a valid checksum, which random bytes would never have.
func FuzzIdentity(f *testing.F) {
	dir, raw := storedExample(f)
	f.Add(raw)
	f.Add(raw[:len(raw)-len("01234567\n")])
	f.Add([]byte(identityMagic + `{"cluster":"x","member":-1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, file := range [][]byte{data, withChecksum(data)} {
			id, err := decodeIdentity(file)
			if err != nil {
				assert.Assert(t, errors.Is(err, ErrDamaged) != errors.Is(err, ErrFormat), err)
				continue
			}
			assert.NilError(t, dir.WriteIdentity(id))
			again, err := dir.ReadIdentity()
			assert.NilError(t, err)
			assert.Equal(t, again, id)
		}
	})
}
