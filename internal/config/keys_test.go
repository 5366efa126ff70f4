package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAListOfEncryptionKeys(t *testing.T) {
	one, two := strings.Repeat("01", 32), strings.Repeat("02", 32)
	f := func(value, want string) {
		t.Helper()
		c, err := Parse([]string{"QUEEN_ENCRYPTION_KEY=" + value})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%x %x%s", c.Broker.EncryptionKey, c.Broker.OldEncryptionKeys, c.KeyWarning)
		}
		if got != want {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
	f(one, one+" []")
	f(one+",", one+" []")
	f(two+" , "+one+"\n", two+" ["+one+"]")
	f(two+","+one[1:], "QUEEN_ENCRYPTION_KEY: key 2 of the list must be 64 hex chars")
	f(","+one, "QUEEN_ENCRYPTION_KEY: key 1 of the list must be 64 hex chars")
	f(`"`+two+`","`+one+`"`, two+" ["+one+"]")
	for _, value := range []string{two + "\n" + one, two + " " + one, one + `\n`, one + ";"} {
		f(value, "QUEEN_ENCRYPTION_KEY: there is other text around a key; several keys are separated by commas")
	}
	f(one+one, " []QUEEN_ENCRYPTION_KEY must be 64 hex chars; encryption DISABLED")
	f("a,b", " []QUEEN_ENCRYPTION_KEY must be 64 hex chars; encryption DISABLED")
}
