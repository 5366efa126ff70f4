package segment

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
)

// onePerRun are n runs of one message, each with a UUID of the client's as
// transaction id and a payload of the size.
func onePerRun(n, payload int) []testRun {
	rnd := rand.New(rand.NewPCG(8, 8))
	runs := make([]testRun, n)
	for i := range runs {
		at := int64(baseTime + i*100)
		runs[i] = testRun{queend.QueueID(1 + i%1000), queend.PartitionID(1 + i), []Message{{
			Offset: queend.Offset(rnd.IntN(1e6)), Time: at, ID: uuid7(rnd, at),
			TxnID: []byte(randomID(rnd).String()), Payload: randomBytes(rnd, payload),
		}}}
	}
	return runs
}

// F10: space and writing grew with the number of queues.
func TestARunOfOneMessageIsSmall(t *testing.T) {
	const n, payload = 40_000, 64
	file, _ := encode(t, Config{}, onePerRun(n, payload)...)
	each := float64(len(file)) / n
	t.Logf("%.1f bytes per run with %d of payload", each, payload)
	if each > 250 {
		t.Fatalf("%.1f bytes per run, want at most 250", each)
	}
}

func TestOpeningReadsHeaderAndTrailerOnly(t *testing.T) {
	file, entries := encode(t, Config{}, onePerRun(20_000, 10)...)
	counter := &countingReader{r: bytes.NewReader(file)}
	r, err := NewReader(counter, int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	if counter.bytes != headerSize+trailSize {
		t.Fatalf("opening read %d bytes", counter.bytes)
	}
	counter.bytes = 0
	if _, err := r.Messages(entries[12_345], 0, 1, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Filter(entries[12_345]); err != nil {
		t.Fatal(err)
	}
	if counter.bytes > 400 {
		t.Fatalf("one message and filter read %d bytes", counter.bytes)
	}
}

func TestMintedTransactionIDsCostNothing(t *testing.T) {
	minted := orders(2, 0, 5000)
	for i := range minted {
		minted[i].TxnID = []byte(minted[i].ID.String())
	}
	bare, _ := encode(t, Config{}, testRun{1, 1, minted})
	for i := range minted {
		minted[i].TxnID = []byte{}
	}
	empty, _ := encode(t, Config{}, testRun{1, 1, minted})
	if len(bare) > len(empty)+100 {
		t.Fatalf("%d bytes with minted ids, %d with empty ones", len(bare), len(empty))
	}
}

func TestTypicalMessagesCompress(t *testing.T) {
	messages := orders(1, 0, 20_000)
	raw := 0
	for _, m := range messages {
		raw += len(m.Payload)
	}
	file, entries := encode(t, Config{}, testRun{1, 1, messages})
	t.Logf("%d bytes of payload in a file of %d: %.1f a message, descriptor %d", raw, len(file),
		float64(len(file))/float64(len(messages)), entries[0].Size)
	if len(file)*2 > raw {
		t.Fatalf("%d bytes of payload in a file of %d", raw, len(file))
	}
}

// stripesOf writes one run of tiny messages whose ids count up, and returns its stripes.
func stripesOf(t *testing.T, c Config, n int, txn func(id queend.ID) string) []stripe {
	t.Helper()
	messages := make([]Message, n)
	for i := range messages {
		id := stepID(queend.ID{1}, uint64(i))
		messages[i] = Message{Offset: queend.Offset(i), Time: baseTime, ID: id, TxnID: []byte(txn(id)), Payload: []byte("1")}
	}
	file, entries := encode(t, c, testRun{1, 1, messages})
	h, err := open(t, file).head(entries[0], 0, new(scratch))
	if err != nil {
		t.Fatal(err)
	}
	return slices.Collect(h.overlapping(0, entries[0].Last))
}

func TestAStripeIsBoundedInMessagesHoweverSmallTheyAre(t *testing.T) {
	if got := stripesOf(t, Config{}, 2*maxStripeMessages+1, queend.ID.String); len(got) != 3 {
		t.Errorf("%d stripes, want 3", len(got))
	}
}

func TestOnlyTheFastestLevelLeavesUUIDsOfClientsUncompressed(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 7))
	for _, c := range []struct {
		level  int
		prefix string
		zstd   bool
	}{{1, "", false}, {2, "", true}, {1, "order-", true}} {
		txn := func(queend.ID) string { return c.prefix + uuid7(rnd, baseTime).String() }
		if got := stripesOf(t, Config{Level: c.level}, 500, txn)[0].ids.zstd; got != c.zstd {
			t.Errorf("%+v: compressed %v", c, got)
		}
	}
}

func TestAShortTemporaryRunIsLeftForItsMergeToCompress(t *testing.T) {
	var file bytes.Buffer
	w, messages := NewWriter(&file, 1, Config{}), orders(1, 0, 12)
	for _, temporary := range []bool{true, false} {
		if w.Begin(1, 2); temporary {
			w.Temporary()
		}
		for i := range messages {
			if err := w.Add(&messages[i]); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.End(); err != nil {
			t.Fatal(err)
		}
	}
	entries, err := w.Finish()
	if err != nil {
		t.Fatal(err)
	}
	if entries[0].Bytes <= entries[1].Bytes {
		t.Errorf("the temporary run has %d bytes and the other %d", entries[0].Bytes, entries[1].Bytes)
	}
	if !bytes.Contains(file.Bytes(), messages[5].Payload) {
		t.Error("a payload of the temporary run is compressed")
	}
}
