package data

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api/internal/httpx"
	form "queend/test/binaryform"
)

var errNoMemory = errors.New("no memory")

// grant is a binaryMemory with a limit on bytes. It records what it has granted.
type grant struct{ limit, bytes, items int }

func (g *grant) HoldBytes(total int) error {
	if total > g.limit {
		return errNoMemory
	}
	g.bytes = total
	return nil
}

func (g *grant) HoldItems(n int) error {
	g.items = n
	return nil
}

func decode(body string, memory binaryMemory) (binaryBody, error) {
	if strings.HasPrefix(body, TransactionMagic) {
		return decodeBinaryOperations([]byte(body), memory)
	}
	return decodeBinaryPush(nil, []byte(body), memory)
}

var sample = form.Message{Queue: "q", Partition: "p", TxnID: "t", Payload: `{"n":1}`, ID: [16]byte{1}, Headers: map[string]string{"a": "\n", "b": ""}}

// withFrame returns a push of one frame, which has the given flags, and the given bytes after its transaction id.
func withFrame(flags, rest string) string {
	return form.OneGroup("q", 1, form.Compress(form.S32(flags+string(sample.ID[:])+form.S16("t")+rest)))
}

// rawZstd returns a zstd frame with a header and one block that is not compressed.
func rawZstd(header, content string) string {
	return "\x28\xb5\x2f\xfd" + header + form.U32(len(content)<<3 | 1)[:3] + content
}

func TestBadBodiesAreRefusedWithTheirCause(t *testing.T) {
	f := func(body, want string) {
		t.Helper()
		_, err := decode(body, &grant{limit: 1 << 20})
		assert.ErrorContains(t, err, want)
	}
	frame, groups := form.Frame(sample), form.Push(0, sample)[5:]
	declaring := func(size int) string { return rawZstd("\xa0"+form.U32(size), frame) }
	headers := func(block string) string { return withFrame("\x08", form.S16(block)+"1") }

	f("QPB1\x52"+groups, "push has no flag 16 or 64")
	f("QPB1\x09"+groups, "exclude each other")
	f(form.Transaction(form.Framed|form.Counts, ""), "transaction has no flag 8")
	f("QPB1\x00"+groups+"x", "1 byte follows the last group")
	f("QPB1\x00"+groups+"xx", "2 bytes follow the last group")
	f("QPB1\x00"+form.U32(httpx.MaxItems+1), "at most 1,000,000")
	f("QPB1\x01"+form.U32(len(groups)+1)+form.Compress(groups), "does not inflate")
	f("QPB1\x01"+form.U32(len(groups)-1)+form.Compress(groups), "does not inflate")
	f("QPB1\x01"+form.U32(len(groups)-1)+rawZstd("\x00\x38", groups), "does not inflate")
	f("QPB1\x01"+form.U32(len(groups))+groups, "not valid zstd")
	f(form.OneGroup("q", 1, frame), "not valid zstd")
	f(form.OneGroup("q", 1, rawZstd("\x00\x38", frame)), "does not declare")
	f(form.OneGroup("q", 1, declaring(len(frame)-1)), "does not inflate")
	f(form.OneGroup("q", 1, declaring(len(frame)+1)), "not valid zstd")
	f(form.OneGroup("q", 1, form.Compress(frame)+form.Compress(frame)), "does not inflate")
	f(form.OneGroup("q", 2, form.Compress(frame)), "groups[0]: items[1]: it ends")
	f(form.OneGroup("q", 0, form.Compress(frame)), "follow its last message")
	f(form.OneGroup("\xff", 0, form.Compress("")), "queue is not UTF-8")
	f(form.Push(form.Framed, form.Message{Payload: "1"}), "id is zero")
	f(withFrame("\x04", "1"), "flags 4")
	f(headers(""), "empty")
	f(headers(form.U16(2)+form.Header("a", "")), "headers: it ends")
	f(headers(form.U16(1)+form.Header("a", "")+"x"), "1 byte follows the last header")
	f(headers(form.U16(2)+form.Header("b", "")+form.Header("a", "")), "sorted")
	f(headers(form.U16(2)+form.Header("a", "")+form.Header("a", "")), "sorted")
	f(headers(form.U16(1)+form.Header("a", "\xff")), "not UTF-8")
}

func validBodies() []string {
	other := form.Message{Queue: "r", Payload: "2", ID: [16]byte{2}}
	all := []string{form.Transaction(form.Counts, "{}", sample, other)}
	for _, flags := range []byte{0, form.IDs, form.Zstd | form.IDs, form.Framed} {
		all = append(all, form.Push(flags, sample, sample, other))
	}
	return all
}

func TestEveryPrefixOfABodyIsRefused(t *testing.T) {
	for _, body := range validBodies() {
		for end := len(PushMagic); end <= len(body); end++ {
			if _, err := decode(body[:end], &grant{limit: 1 << 20}); (err == nil) != (end == len(body)) {
				t.Errorf("%d bytes of %q: %v", end, body, err)
			}
		}
	}
}

func TestWhatABodyNeedsIsAskedFor(t *testing.T) {
	memory := grant{limit: 1 << 20}
	body, err := decode(form.Transaction(0, `{"operations":[{}]}`, sample, sample), &memory)
	assert.NilError(t, err)
	assert.Equal(t, string(body.Items[1].Headers), `{"a":"\u000a","b":""}`)
	assert.Equal(t, memory.bytes, 2*(len(form.Frame(sample))+len(body.Items[1].Headers)))
	assert.Equal(t, memory.items, 4)
}

func TestDeclaredSizesAndCountsAllocateNothing(t *testing.T) {
	const limit = 16 << 20
	bomb := form.Compress(strings.Repeat("\x00", 2*limit))
	half := form.OneGroup("q", 1, form.Compress(strings.Repeat("\x00", limit/2+1)))[9:]
	f := func(body string, want error) {
		t.Helper()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := decode(body, &grant{limit: limit})
		runtime.ReadMemStats(&after)
		assert.ErrorIs(t, err, want)
		assert.Assert(t, after.TotalAlloc-before.TotalAlloc < 1<<20)
	}
	f("QPB1\x00"+form.U32(httpx.MaxItems), errShort)
	f("QPB1\x00"+form.U32(1)+form.S16("q")+form.S16("")+form.U32(1<<31-1)+form.S32("1"), errShort)
	f(form.OneGroup("q", httpx.MaxItems, form.Compress(form.Frame(sample))), errShort)
	f("QPB1\x01"+form.U32(limit)+form.Compress("1"), errOtherSize)
	f("QPB1\x01"+form.U32(2*limit)+bomb, errNoMemory)
	f("QPB1\x01"+form.U32(100)+bomb, errOtherSize)
	f(form.OneGroup("q", 1, bomb), errNoMemory)
	f("QPB1\x08"+form.U32(2)+half+half, errNoMemory)
}

func TestTooManyItemsAreRefusedBeforeTheyAreAllocated(t *testing.T) {
	const n = httpx.MaxItems + 1
	memory := grant{}
	_, err := decode("QPB1\x00"+form.U32(1)+form.S16("q")+form.S16("")+form.U32(n)+strings.Repeat(form.S32("1"), n), &memory)
	assert.ErrorIs(t, err, httpx.ErrTooManyItems)
	assert.Equal(t, memory.items, 0)
}
