package config

import (
	"fmt"
	"net/url"
	"path/filepath"

	"queend/api"
)

// The sources of a Value.
const (
	FromDefault     = "default"
	FromEnvironment = "environment"
	FromFile        = "file"
	FromMemoryLimit = "memory limit"
	FromFlag        = "flag"
)

// Value is the effective value of a setting and its source.
type Value struct {
	Setting
	Text   string
	Source string
}

// Masked replaces a secret in output.
const Masked = "********"

// Redacted returns the text with secrets and URL passwords masked.
func (v *Value) Redacted() string {
	if v.Secret && v.Text != "" {
		return Masked
	}
	if u, err := url.Parse(v.Text); err == nil && u.User != nil {
		return u.Redacted()
	}
	return v.Text
}

// Effective returns Values, completed with the values that derive from other settings.
// data is the argument that Load was given.
func (c *Config) Effective(data string) []Value {
	byName := map[string]*Value{}
	for i := range c.Values {
		byName[c.Values[i].Name] = &c.Values[i]
	}
	dir := byName["QUEEN_DATA_DIR"]
	if data != "" {
		dir.Source = FromFlag
	}
	fill := func(name, text string) {
		if v := byName[name]; v.Text == "" {
			v.Text = text
		}
	}
	fill("QUEEN_POP_MAX_BYTES", fmt.Sprint(c.MaxBodyBytes))
	fill("FILE_BUFFER_DIR", filepath.Join(dir.Text, "spool"))
	if old := byName["POP_DEFAULT_TIMEOUT_MS"]; old.Source == FromEnvironment {
		byName["DEFAULT_TIMEOUT"].Text, byName["DEFAULT_TIMEOUT"].Source = old.Text, FromEnvironment
	}
	return c.Values
}

// Shown returns the effective settings as the API shows them, with secrets masked.
func (c *Config) Shown() (shown []api.Setting) {
	for _, v := range c.Effective("") {
		shown = append(shown, api.Setting{
			Name: v.Name, Value: v.Redacted(), Default: v.Default, Secret: v.Secret, Description: v.Effect,
			IsSet: v.Source != FromDefault && v.Source != FromMemoryLimit,
		})
	}
	return shown
}
