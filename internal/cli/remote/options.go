package remote

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"queend/internal/cli/command"
	"queend/internal/state"
)

// options holds queue options by the broker's names. A nil value resets an option.
type options map[string]any

func decodeOptions(raw json.RawMessage) (o options, err error) {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber() // a float64 would print a million as 1e+06
	if err := decoder.Decode(&o); err != nil {
		return nil, fmt.Errorf("the options of the queue cannot be read: %w", err)
	}
	return o, nil
}

func (o options) names() []string { return slices.Sorted(maps.Keys(o)) }

// text formats a value for people. The broker leaves out some options that have their
// default.
func (o options) text(name string) string {
	switch value := o[name].(type) {
	case nil:
		return "default"
	case string:
		return cmp.Or(value, `""`)
	default:
		return fmt.Sprint(value)
	}
}

// inEffect is like text, but says what an option that the broker left out comes to.
func (o options) inEffect(name string) string {
	switch option, _ := state.OptionNamed(name); {
	case o[name] != nil:
		return o.text(name)
	case option.Words != nil:
		return option.Words[0]
	case option.Toggle != nil:
		return "false"
	}
	return "not set"
}

// number returns the value of a numeric option, and 0 if the broker left it out.
func (o options) number(name string) int64 {
	n, err := strconv.ParseInt(o.text(name), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// parseOptions reads NAME=VALUE arguments and the names of options to reset.
func parseOptions(pairs, reset []string) (options, error) {
	o := options{}
	for i, word := range slices.Concat(pairs, reset) {
		name, text, hasValue := word, "", false
		if i < len(pairs) {
			if name, text, hasValue = strings.Cut(word, "="); !hasValue {
				return nil, fmt.Errorf("%q is not NAME=VALUE", word)
			}
		}
		// The broker would only warn about an unknown option, and apply the others.
		if state.KindOf(name) == state.OptionNone {
			return nil, fmt.Errorf("there is no option %q; %squeend queue configure -help lists them", name, command.DidYouMean(name, command.OptionHelp.Names()))
		}
		if _, twice := o[name]; twice {
			return nil, fmt.Errorf("the option %s is named twice", name)
		}
		o[name] = nil
		if hasValue {
			var err error
			if o[name], err = parseOptionValue(name, text); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return o, nil
}

func parseOptionValue(name, text string) (any, error) {
	switch state.KindOf(name) {
	case state.OptionBool:
		if text != "true" && text != "false" {
			return nil, fmt.Errorf("%q is not true or false", text)
		}
		return text == "true", nil
	case state.OptionInt:
		option, _ := state.OptionNamed(name)
		return parseAmount(option.Unit, text)
	}
	if !utf8.ValidString(text) {
		return nil, fmt.Errorf("%q is not valid UTF-8", text)
	}
	return text, nil
}

// parseAmount reads a plain number in the unit of an option, or a span or a size if the
// unit is one of time or bytes.
func parseAmount(unitName, text string) (int64, error) {
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		return int64(n), nil
	}
	unit := timeUnits[unitName]
	switch {
	case zeroFraction.MatchString(text):
		return 0, fmt.Errorf("%q must be a whole number without a decimal point", text)
	case unitName == state.UnitBytes:
		return parseSize(text)
	case unit == 0:
		return 0, fmt.Errorf("%q is not a whole number of 0 or more", text)
	}
	span, err := command.ParseSpan(text)
	if err == nil && span%unit != 0 {
		err = fmt.Errorf("%q is not a multiple of %v", text, unit)
	}
	return int64(span / unit), err
}

var timeUnits = map[string]time.Duration{state.UnitSeconds: time.Second, state.UnitMilliseconds: time.Millisecond}

var zeroFraction = regexp.MustCompile(`^[0-9]+\.0+$`)

var binarySize = regexp.MustCompile(`^([0-9]+)([KMGT])iB$`)

// parseSize reads a size such as 512MiB. It refuses MB, which has two meanings.
func parseSize(text string) (int64, error) {
	if m := binarySize.FindStringSubmatch(text); m != nil {
		shift := 10 * (1 + strings.Index("KMGT", m[2]))
		if n, err := strconv.ParseInt(m[1], 10, 64); err == nil && n <= math.MaxInt64>>shift {
			return n << shift, nil
		}
	}
	return 0, fmt.Errorf("%q is not a whole number of bytes, KiB, MiB, GiB or TiB, such as 512MiB", text)
}

// sizeFlag stores a number of bytes in *p. It reads a plain number or a size.
func (r *Remote) sizeFlag(p *int, name, usage string) {
	r.EachFlag(name, usage, func(text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			n, err = parseSize(text)
		}
		*p = int(min(n, math.MaxInt))
		return err
	})
}
