package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"
)

// ValueHelp explains an argument that ValueFlag reads.
func ValueHelp(name string) string {
	return "\n\n" + name + " is a JSON text, @FILE, or - for the standard input."
}

// ValueFlag adds -text, and returns the function that reads the argument called name.
func (cmd *Command) ValueFlag(name string) func(arg string) (json.RawMessage, error) {
	var text bool
	cmd.BoolFlag(&text, "text", "store "+name+" as it is given, as a JSON string")
	return func(arg string) (json.RawMessage, error) {
		if text && !utf8.ValidString(arg) {
			return nil, fmt.Errorf("%q is not valid UTF-8", arg)
		} else if text {
			return json.Marshal(arg)
		}
		value, err := OneValue(cmd.Console, arg)
		if errors.Is(err, ErrNotJSON) && arg != "-" && arg[0] != '@' {
			err = fmt.Errorf("%w; -text stores text as a JSON string", err)
		}
		return value, err
	}
}

// OneValue returns the one JSON value in arg, in the file of @FILE, or for "-" in the standard input.
func OneValue(c *Console, arg string) (only json.RawMessage, err error) {
	var in io.Reader = strings.NewReader(arg)
	if path, isFile := strings.CutPrefix(arg, "@"); isFile {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		in = bytes.NewReader(data)
	} else if arg == "-" {
		in = c.Stdin
	}
	for value, err := range JSONValues(in) {
		if err != nil {
			return nil, err
		}
		if only != nil {
			return nil, fmt.Errorf("%s starts a second JSON value, but only one can be stored", value.Location())
		}
		only = value.Data
	}
	if only == nil {
		return nil, errors.New("there is no JSON value")
	}
	return only, nil
}
