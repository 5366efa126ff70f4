package config

import (
	"fmt"
	"net/url"
	"slices"

	"queend/api"
)

// The sources of a Value.
const (
	FromDefault     = "default"
	FromEnvironment = "environment"
	FromFile        = "file"
	FromMemoryLimit = "memory limit"
	FromFlag        = "flag"
	FromTokens      = "tokens" // follows from a key for tokens
)

// Value is the effective value of a setting and its source.
type Value struct {
	Setting
	Text   string
	Source string
}

// isSet reports whether the operator has chosen the value.
func (v *Value) isSet() bool {
	return v.Source == FromEnvironment || v.Source == FromFile || v.Source == FromFlag
}

// value returns the value of a setting, which must exist.
func (c *Config) value(name string) *Value {
	return &c.Values[slices.IndexFunc(c.Values, func(v Value) bool { return v.Name == name })]
}

// Masked replaces a secret in output.
const Masked = "********"

// Redacted returns the text with secrets masked. In a URL those are the user, the password and the
// query, because each of them can carry a key.
func (v *Value) Redacted() string {
	if v.Secret && v.Text != "" {
		return Masked
	}
	u, err := url.Parse(v.Text)
	if err != nil || u.Host == "" || u.User == nil && u.RawQuery == "" {
		return v.Text
	}
	if u.User != nil {
		u.User = url.User("xxxxx")
	}
	if u.RawQuery != "" {
		u.RawQuery = "xxxxx"
	}
	return u.String()
}

// Effective returns Values, completed with the values that derive from other settings.
// data is the argument that Load was given.
func (c *Config) Effective(data string) []Value {
	dir := c.value("QUEEN_DATA_DIR")
	if data != "" {
		dir.Source = FromFlag
	}
	fill := func(name, text string) {
		if v := c.value(name); v.Text == "" {
			v.Text = text
		}
	}
	fill("QUEEN_POP_MAX_BYTES", fmt.Sprint(c.MaxBodyBytes))
	return c.Values
}

// Shown returns the effective settings as the API shows them, with secrets masked.
func (c *Config) Shown() (shown []api.Setting) {
	for _, v := range c.Effective("") {
		shown = append(shown, api.Setting{
			Name: v.Name, Value: v.Redacted(), Default: v.Default, Secret: v.Secret, Description: v.Effect,
			IsSet: v.isSet(),
		})
	}
	return shown
}
