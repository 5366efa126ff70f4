package offline

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

func DumpCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "dump", "FILE", "print one file of a data directory",
		`Prints the contents of a log file, checkpoint, segment file, the marker of a
closed log, FORMAT, or a file in quarantine. It also reads the Raft
log, journal, MEMBER and VOTE of a cluster's member. The file may be in use, but
its end may then be incomplete. Exits with 3 if the file is damaged.`)
	var asJSON bool
	cmd.BoolFlag(&asJSON, "json", "print one JSON object per line")
	return cmd.Action(1, 1, func() int {
		out := bufio.NewWriterSize(c.Stdout, 64<<10)
		damaged := false
		var line bytes.Buffer
		err := fsck.Dump(cmd.Arg(0), func(i fsck.Item) error {
			damaged = damaged || i.Damaged()
			line.Reset()
			writeItem(&line, i, asJSON)
			line.WriteByte('\n')
			_, err := out.Write(line.Bytes())
			return err
		})
		if err = errors.Join(err, out.Flush()); err != nil {
			return c.Fail("dump", err)
		}
		if damaged {
			return exit.Damaged
		}
		return exit.OK
	})
}

// writeItem writes an item as "byte kind name=value ...", or as a JSON object with
// the members in that order.
func writeItem(w *bytes.Buffer, i fsck.Item, asJSON bool) {
	if asJSON {
		writeValue(w, append([]fsck.Field{{Name: "byte", Value: i.Offset}, {Name: "kind", Value: i.Kind}}, i.Fields...), true)
		return
	}
	fmt.Fprintf(w, "%d %s", i.Offset, i.Kind)
	for _, f := range i.Fields {
		w.WriteByte(' ')
		writeValue(w, f, false)
	}
}

// writeValue writes a field or the value of one. The text form differs from JSON in
// its separators, and does not quote names.
func writeValue(w *bytes.Buffer, value any, asJSON bool) {
	switch v := value.(type) {
	case string:
		quoted, _ := command.JSONLine(v) //nolint:errcheck // every string can be encoded
		w.WriteString(quoted)
	case fsck.Field:
		if asJSON {
			writeValue(w, v.Name, true)
			w.WriteByte(':')
		} else {
			w.WriteString(v.Name + "=")
		}
		writeValue(w, v.Value, asJSON)
	case []fsck.Field:
		writeList(w, "{}", v, asJSON)
	case []any:
		writeList(w, "[]", v, asJSON)
	default:
		if v == nil && asJSON {
			v = "null"
		}
		fmt.Fprint(w, v)
	}
}

func writeList[T any](w *bytes.Buffer, brackets string, elements []T, asJSON bool) {
	w.WriteByte(brackets[0])
	for n, element := range elements {
		if n > 0 && asJSON {
			w.WriteByte(',')
		} else if n > 0 {
			w.WriteByte(' ')
		}
		writeValue(w, element, asJSON)
	}
	w.WriteByte(brackets[1])
}
