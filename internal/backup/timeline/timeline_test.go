package timeline

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/datadir"
)

var (
	example        = Timeline{ID: queend.ID{1}}
	exampleHeader  = Header{Format: 4, Timeline: example.ID, Since: 3, First: 7, Last: 8, FirstTime: 100, LastTime: 200}
	exampleRecords = [][]byte{[]byte("first"), {}}
	exampleBase    = Base{Version: version, Timeline: example.ID, Number: 2, Files: []File{{"FORMAT", []Part{"01-ab"}}}}
)

func encodeLog(t testing.TB, h Header) []byte {
	w := NewLogWriter()
	w.Begin()
	for _, rec := range exampleRecords {
		w.Add(rec)
	}
	data, err := w.Finish(h)
	assert.NilError(t, err)
	return data
}

func sealed(t testing.TB, b Base) []byte {
	data, err := seal(b)
	assert.NilError(t, err)
	return data
}

func recordsOf(data []byte) ([][]byte, error) {
	l, err := example.decodeLog(data, 7)
	if err != nil {
		return nil, err
	}
	return l.Records()
}

func baseError(data []byte) error {
	_, err := example.decodeBase(data, 2)
	return err
}

func logError(data []byte) error {
	_, err := recordsOf(data)
	return err
}

func TestEveryFlippedBitAndEveryCutIsDamage(t *testing.T) {
	log := encodeLog(t, exampleHeader)
	records, err := recordsOf(log)
	assert.NilError(t, err)
	assert.DeepEqual(t, records, exampleRecords)
	for _, object := range []struct {
		data   []byte
		decode func([]byte) error
	}{{log, logError}, {sealed(t, exampleBase), baseError}} {
		assert.NilError(t, object.decode(object.data))
		for bit := range 8 * len(object.data) {
			flipped := slices.Clone(object.data)
			flipped[bit/8] ^= 1 << (bit % 8)
			assert.ErrorIs(t, object.decode(flipped), ErrDamaged)
			assert.ErrorIs(t, object.decode(object.data[:bit/8]), ErrDamaged)
		}
	}
}

func TestAnObjectInTheWrongPlaceIsDamage(t *testing.T) {
	for _, change := range []func(*Header){
		func(h *Header) { h.Timeline[0]++ },
		func(h *Header) { h.First, h.Last = 8, 9 },
		func(h *Header) { h.Last++ },
	} {
		h := exampleHeader
		change(&h)
		assert.ErrorIs(t, logError(encodeLog(t, h)), ErrDamaged)
	}
	for _, change := range []func(*Base){
		func(b *Base) { b.Timeline[0]++ },
		func(b *Base) { b.Number++ },
		func(b *Base) { b.Files = []File{{Name: "../outside"}} },
		func(b *Base) { b.Files = []File{{"FORMAT", []Part{"01/../02"}}} },
	} {
		b := exampleBase
		change(&b)
		assert.ErrorIs(t, baseError(sealed(t, b)), ErrDamaged)
	}
}

func TestALaterVersionIsNoDamage(t *testing.T) {
	h, b, log := exampleHeader, exampleBase, encodeLog(t, exampleHeader)
	h.Format, b.Version = datadir.FormatVersion+1, version+1
	log[len(logMagic)]++
	binary.LittleEndian.PutUint32(log[headerBytes-crcBytes:], checksum(log[:headerBytes-crcBytes]))
	for _, err := range []error{logError(encodeLog(t, h)), logError(log), baseError(sealed(t, b))} {
		assert.Assert(t, errors.Is(err, datadir.ErrFormat) && !errors.Is(err, ErrDamaged), err)
	}
}

// FuzzObjects gives its input the right checksums, so that it reaches the decoders.
func FuzzObjects(f *testing.F) {
	log, base := encodeLog(f, exampleHeader), sealed(f, exampleBase)
	f.Add(log[:headerBytes-crcBytes], log[headerBytes:len(log)-crcBytes], base[:len(base)-len("\n12345678\n")])
	f.Fuzz(func(t *testing.T, header, body, manifest []byte) {
		summed := func(part []byte) []byte { return binary.LittleEndian.AppendUint32(slices.Clone(part), checksum(part)) }
		errs := []error{logError(append(summed(header), summed(body)...)), baseError(fmt.Appendf(nil, "%s\n%08x\n", manifest, checksum(manifest)))}
		for _, err := range errs {
			assert.Assert(t, err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, datadir.ErrFormat), err)
		}
	})
}
