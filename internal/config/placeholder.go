package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// placeholder matches what a shell or a template should have replaced. It is narrower than the check of paths, because
// a generated secret may have a $ or a % anywhere.
var placeholder = regexp.MustCompile(`\$\{[A-Z_][A-Z\d_]+[}:?-]|` +
	`^(\$+(env:)?([A-Z_][A-Z\d_]*|[a-z_]+)|\$+\{.+\}|\$+\(.+\)|\{\{.+\}\}|%[A-Z_][A-Z\d_]*%)$`)

// checkExpanded fails if a secret, or one in a list, is a placeholder, which anybody can guess.
func checkExpanded(name, secret string) error {
	secret = CleanValue(secret)
	if slices.ContainsFunc(strings.Split(secret, ","), placeholder.MatchString) || placeholder.MatchString(secret) {
		return fmt.Errorf("%s holds a variable that was not expanded, like ${NAME}: set it to the secret itself", name)
	}
	return nil
}

// checkSecrets applies checkExpanded to the secret settings, except those of tokens that are turned off, and the
// encryption key, which may be malformed (see setKey).
func (c *Config) checkSecrets() error {
	for _, v := range c.Values {
		unused := slices.Contains(tokenKeys, v.Name) && !c.JWT.Enabled
		if !v.Secret || unused || v.Name == "QUEEN_ENCRYPTION_KEY" {
			continue
		}
		if err := checkExpanded(v.Name, v.Text); err != nil {
			return err
		}
	}
	return nil
}
