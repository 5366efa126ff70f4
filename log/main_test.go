package log

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"
)

// testWriter is the writer of the logs that tests create.
var testWriter Writer

// TestMain runs all tests once with each writer that works in the temporary directory.
func TestMain(m *testing.M) {
	flag.Parse()
	for _, name := range []string{"test.bench", "test.fuzz", "test.list"} {
		if flag.Lookup(name).Value.String() != "" {
			os.Exit(m.Run())
		}
	}
	for _, testWriter = range []Writer{WriterTidwall, WriterDirect} {
		if err := tryWriter(); errors.Is(err, ErrWriter) {
			fmt.Println("not tested:", err)
			continue
		}
		if code := m.Run(); code != 0 {
			fmt.Println("the failures above are with the", testWriter, "writer")
			os.Exit(code)
		}
	}
}

// tryWriter opens and closes an empty log with testWriter.
func tryWriter() error {
	dir, err := os.MkdirTemp("", "log")
	if err != nil {
		return err
	}
	l, _, err := Open(diskAt(dir).c, 0, nil)
	if err == nil {
		err = l.Close()
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// only skips a test of one writer's own behaviour while the other is tested.
func only(t *testing.T, w Writer) {
	t.Helper()
	if testWriter != w {
		t.Skipf("only for the %v writer", w)
	}
}
