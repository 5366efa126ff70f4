package remote

import (
	"fmt"
	"strings"
	"testing"

	"queend/internal/state"
)

func TestOptionValuesHaveUnits(t *testing.T) {
	for pair, want := range map[string]any{
		"leaseTime=90": int64(90), "leaseTime=2m": int64(120), "retentionSeconds=7d": int64(604800), "redeliveryDelayMs=2s": int64(2000),
		"minPopWaitTime=250ms": int64(250), "maxBytes=2MiB": int64(2 << 20), "retryLimit=010": int64(10),
		"requireLease=true": true, "namespace=a=b": "a=b", "task=": "", "task=5": "5",
	} {
		name, _, _ := strings.Cut(pair, "=")
		if got, err := parseOptions([]string{pair}, nil); err != nil || got[name] != want {
			t.Errorf("%s: %v, %v", pair, got, err)
		}
	}
	for pair, want := range map[string]string{
		"leasetime=5": `no option "leasetime"`, "leaseTime": "NAME=VALUE", "leaseTime=": "leaseTime:", "leaseTime=-1": "leaseTime:",
		"leaseTime=1500ms": "multiple of 1s", "retryLimit=1m": "whole number", "maxMessages=1,000": "whole number", "maxBytes=1GB": "GiB",
		"maxBytes=9000000TiB": "GiB", "requireLease=": "true or false", "task=\xff": "UTF-8", "ttl=1": "twice",
	} {
		if _, err := parseOptions([]string{pair}, []string{"ttl"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", pair, err)
		}
	}
}

func FuzzParseOptions(f *testing.F) {
	for _, seed := range []string{"leaseTime=2m", "maxBytes=8388607TiB", "requireLease=true", "task=x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, pair string) {
		parsed, err := parseOptions([]string{pair}, nil)
		if err != nil {
			return
		}
		for name, value := range parsed {
			if n, isNumber := value.(int64); n < 0 || value == nil || isNumber != (state.KindOf(name) == state.OptionInt) {
				t.Errorf("%q: %#v", pair, value)
			}
		}
	})
}
