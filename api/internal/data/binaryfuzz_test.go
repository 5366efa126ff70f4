package data

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	form "queend/test/binaryform"
)

// FuzzBody also tries its input as the content of a zstd frame, which random changes of a body hardly reach.
func FuzzBody(f *testing.F) {
	for _, body := range validBodies() {
		f.Add(body[len(PushMagic):])
	}
	f.Add(form.Frame(sample))
	f.Fuzz(func(t *testing.T, rest string) {
		for _, text := range []string{PushMagic + rest, TransactionMagic + rest, form.OneGroup("q", 1, form.Compress(rest))} {
			memory := grant{limit: 1 << 20}
			body, err := decode(text, &memory)
			if err != nil {
				continue
			}
			if len(body.Items) > memory.items {
				t.Fatalf("%d items, of which %d were granted", len(body.Items), memory.items)
			}
			for _, it := range body.Items {
				names := it.Queue + " " + it.Partition + " " + string(it.TxnID)
				if !utf8.ValidString(names) || strings.ContainsFunc(names, func(r rune) bool { return r < ' ' }) {
					t.Fatalf("%q are no names", names)
				}
				if !json.Valid(it.Payload) || !utf8.Valid(it.Payload) {
					t.Fatalf("the payload %q is not JSON", it.Payload)
				}
				if it.Headers != nil && json.Unmarshal(it.Headers, new(map[string]string)) != nil {
					t.Fatalf("the headers %q are no object of strings", it.Headers)
				}
			}
		}
	})
}
