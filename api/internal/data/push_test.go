package data

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/produce"
)

// readBothWays reports whether appendCommonItem accepts the item at the start of text. If so, the
// result must equal decodeItem's; if not, nothing may have changed.
func readBothWays(t *testing.T, text []byte) (common bool) {
	t.Helper()
	short, err := jsonscan.New(text)
	if err != nil {
		return false
	}
	long := short
	got, common := appendCommonItem(nil, &produce.PushItem{Queue: "q", Partition: "p"}, &short)
	var want []produce.PushItem
	if common {
		want = make([]produce.PushItem, 1)
		want[0], err = decodeItem(&long, httpx.Place{}, pushItemFields, nil)
	}
	if err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(short, long) {
		t.Fatalf("%q: appendCommonItem gives %+v, want %+v, %v", text, got, want, err)
	}
	return common
}

func TestCommonItemsDecodeLikeAllOthers(t *testing.T) {
	for text, want := range map[string]bool{
		`{"queue":"q","partition":"p","transactionId":"t","payload":{"n":[1,"\n"]}}`: true,
		`{"payload":null,"transactionId":"","partition":"\u0041","queue":"é"},{}`:    true,
		`{"queue":"q","partition":"p","transactionId":"t","payload":1,"queue":"r"}`:  false,
		`{"queue":"q","partition":"p","transactionId":"t","payload":1,"headers":{}}`: false,
		`{"queue":"q","partition":null,"transactionId":"t","payload":1}`:             false,
		`{"queue":"q","partition":"p","transactionId":"\u0001","payload":1}`:         false,
		`{"queue":"q","partition":"p","transactionId":"t"}`:                          false,
	} {
		if got := readBothWays(t, []byte(text)); got != want {
			t.Errorf("%s: usual %v, want %v", text, got, want)
		}
		for at := range len(text) {
			readBothWays(t, []byte(text[:at]))
			for other := range strings.SplitSeq(`|{|}|[|]|"|,|:|\|0|e| `, "|") {
				readBothWays(t, []byte(text[:at]+other+text[at:]))
				readBothWays(t, []byte(text[:at]+other+text[at+1:]))
			}
		}
	}
}

// orderBatch is the body of a push of 100 orders, each with the note.
func orderBatch(note string) []byte {
	items := make([]string, 100)
	for i := range items {
		items[i] = fmt.Sprintf(`{"queue":"orders","partition":"customer-7","transactionId":"%s","payload":`+
			`{"event":"order.placed","shop":"%d","order":"%010d","at":"2026-01-02T03:04","token":"%064x","currency":"EUR",`+
			`"lines":[{"sku":"A-1009","count":%d},{"sku":"B-77","count":1}],"note":"%s"}}`, queend.ID{15: byte(i)}, i*i, i, i, i, note)
	}
	return []byte(`{"items":[` + strings.Join(items, ",") + `]}`)
}

func BenchmarkDecodePush(b *testing.B) {
	for name, note := range map[string]string{"ascii": "ring twice", "unicode": "an der Tür", "escapes": `ring \"twice\"`} {
		b.Run(name, func(b *testing.B) {
			body, items := orderBatch(note), make([]produce.PushItem, 100)
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				if _, err := decodePush(items[:0], &produce.PushItem{}, body, httpx.Place{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
