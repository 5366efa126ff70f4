package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/broker"
	"queend/internal/exit"
)

func dumpCommand(c *console) *cli.Command {
	cmd := c.newCommand("dump", "FILE", "print one file of a data directory",
		`Prints the contents of a log file, checkpoint, segment file, spool file, the
marker of a closed log, FORMAT, or a file in quarantine. The file may be in use,
but its end may then be incomplete. Exits with 3 if the file is damaged.`)
	var asJSON bool
	cmd.boolFlag(&asJSON, "json", "print one JSON object per line")
	return cmd.action(1, 1, func() int {
		out := bufio.NewWriterSize(c.stdout, 64<<10)
		damaged := false
		var line bytes.Buffer
		err := broker.Dump(cmd.arg(0), func(i broker.Item) error {
			damaged = damaged || i.Damaged()
			line.Reset()
			if asJSON {
				jsonItem(&line, i)
			} else {
				textItem(&line, i)
			}
			line.WriteByte('\n')
			_, err := out.Write(line.Bytes())
			return err
		})
		if err = errors.Join(err, out.Flush()); err != nil {
			return c.fail("dump", err)
		}
		if damaged {
			return exit.Damaged
		}
		return exit.OK
	})
}

// textItem prints "byte kind name=value ...".
func textItem(w *bytes.Buffer, i broker.Item) {
	fmt.Fprintf(w, "%d %s", i.Offset, i.Kind)
	for _, f := range i.Fields {
		w.WriteByte(' ')
		w.WriteString(f.Name)
		w.WriteByte('=')
		textValue(w, f.Value)
	}
}

func textValue(w *bytes.Buffer, value any) {
	switch v := value.(type) {
	case string:
		jsonString(w, v)
	case []broker.Field:
		w.WriteByte('{')
		for n, f := range v {
			if n > 0 {
				w.WriteByte(' ')
			}
			w.WriteString(f.Name)
			w.WriteByte('=')
			textValue(w, f.Value)
		}
		w.WriteByte('}')
	case []any:
		w.WriteByte('[')
		for n, element := range v {
			if n > 0 {
				w.WriteByte(' ')
			}
			textValue(w, element)
		}
		w.WriteByte(']')
	default:
		fmt.Fprint(w, v)
	}
}

// jsonItem prints {"byte":...,"kind":...,name:value,...}, in that order.
func jsonItem(w *bytes.Buffer, i broker.Item) {
	fields := append([]broker.Field{{Name: "byte", Value: i.Offset}, {Name: "kind", Value: i.Kind}}, i.Fields...)
	jsonValue(w, fields)
}

func jsonValue(w *bytes.Buffer, value any) {
	switch v := value.(type) {
	case nil:
		w.WriteString("null")
	case string:
		jsonString(w, v)
	case []broker.Field:
		w.WriteByte('{')
		for n, f := range v {
			if n > 0 {
				w.WriteByte(',')
			}
			jsonString(w, f.Name)
			w.WriteByte(':')
			jsonValue(w, f.Value)
		}
		w.WriteByte('}')
	case []any:
		w.WriteByte('[')
		for n, element := range v {
			if n > 0 {
				w.WriteByte(',')
			}
			jsonValue(w, element)
		}
		w.WriteByte(']')
	default:
		fmt.Fprint(w, v)
	}
}

// jsonString writes a string as JSON, without the escapes for HTML.
func jsonString(w *bytes.Buffer, s string) {
	line, _ := jsonLine(s) //nolint:errcheck // every string can be encoded
	w.WriteString(line)
}
