package data

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/consume"
)

// ackBothWays reports whether decodeCommonAck accepts the item at the start of text. If so, the result must equal that
// for the same item with a space in it, which takes the long way; if not, nothing may have changed.
func ackBothWays(t *testing.T, text string) (common bool) {
	t.Helper()
	short, err := jsonscan.New([]byte(text))
	if err != nil {
		return false
	}
	start, got := short, consume.AckItem{DelayMS: -1}
	want := got
	common = decodeCommonAck(&short, &got, &consume.AckItem{Partition: "p", Lease: "l"})
	if common {
		var long jsonscan.Scanner
		long, err = jsonscan.New([]byte(strings.Replace(text, "{", "{ ", 1)))
		err = errors.Join(err, decodeAck(&long, httpx.Place{}, &want, &consume.AckItem{}, &ackCall{}))
	}
	if err != nil || !reflect.DeepEqual(got, want) || reflect.DeepEqual(short, start) == common {
		t.Fatalf("%q: decodeCommonAck gives %+v, want %+v, %v", text, got, want, err)
	}
	return common
}

func TestCommonAcksDecodeLikeAllOthers(t *testing.T) {
	for text, want := range map[string]bool{
		`{"transactionId":"t","partitionId":"p","leaseId":"l","status":"completed"}`:          true,
		`{"status":"dlq","leaseId":"","partitionId":"\u0041","transactionId":""},{}`:          true,
		`{"transactionId":"t","partitionId":"","leaseId":"l","status":"completed"}`:           false,
		`{"transactionId":7,"partitionId":"p","leaseId":"l","status":"completed"}`:            false,
		`{"transactionId":"t","partitionId":"p","leaseId":"l","status":null}`:                 false,
		`{"transactionId":"t","partitionId":"p","leaseId":"l","status":"failed","error":"e"}`: false,
		`{"transactionId":"t","partitionId":"p","status":"completed"}`:                        false,
	} {
		if got := ackBothWays(t, text); got != want {
			t.Errorf("%s: common %v, want %v", text, got, want)
		}
		for at := range len(text) {
			ackBothWays(t, text[:at])
			for other := range strings.SplitSeq(`|{|}|[|]|"|,|:|\|0|e| `, "|") {
				ackBothWays(t, text[:at]+other+text[at:])
				ackBothWays(t, text[:at]+other+text[at+1:])
			}
		}
	}
}
