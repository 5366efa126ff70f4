package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Loopback is the address that stands for both 127.0.0.1 and ::1.
const Loopback = "localhost"

// tokenKeys lists the settings that have no purpose but to check tokens.
var tokenKeys = []string{"JWT_SECRET", "JWT_PUBLIC_KEY", "JWT_JWKS_URL"}

// tokensOffHint ends the errors about token settings that seem incomplete.
const tokensOffHint = "set JWT_ENABLED=false to serve without tokens"

// tokensOnHint names the ways to turn tokens on.
const tokensOnHint = "set JWT_SECRET, JWT_PUBLIC_KEY or JWT_JWKS_URL"

// resolveAccess derives who may use the broker where the operator has not said it: a key turns tokens on, and
// only tokens open the broker to the network.
func (c *Config) resolveAccess(env Environment) error {
	hasKey := slices.ContainsFunc(tokenKeys, func(name string) bool { return c.value(name).isSet() })
	switch enabled := c.value("JWT_ENABLED"); {
	case enabled.isSet():
	case hasKey:
		c.JWT.Enabled, enabled.Text, enabled.Source = true, "true", FromTokens
	default:
		if err := checkNoTokenSettings(env); err != nil {
			return err
		}
	}
	if address := c.value("QUEEN_BIND_ADDR"); c.JWT.Enabled && !address.isSet() {
		c.Bind, address.Text, address.Source = "0.0.0.0", "0.0.0.0", FromTokens
	}
	return nil
}

// checkNoTokenSettings fails if there are signs that a key was meant to be set. A template leaves a key empty
// when the variable or the secret that it should come from is missing.
func checkNoTokenSettings(env Environment) error {
	known := knownVariables()
	for _, name := range slices.Sorted(maps.Keys(env)) {
		switch {
		case slices.Contains(tokenKeys, strings.TrimSuffix(name, FileSuffix)):
			return fmt.Errorf("%s is empty: give it a value, or %s", name, tokensOffHint)
		case strings.HasPrefix(name, "JWT_") && slices.Contains(known, name) && env.Get(name) != "":
			return fmt.Errorf("%s is set, but there is no key for tokens: %s, or %s", name, tokensOnHint, tokensOffHint)
		}
	}
	return nil
}

// CheckServing returns an error if the settings are good for the commands, but the broker must not serve with them.
func (c *Config) CheckServing() error {
	if c.inContainer && c.value("QUEEN_BIND_ADDR").Source == FromDefault {
		return errors.New("a container needs tokens or an address: set JWT_SECRET to require tokens, " +
			"or QUEEN_BIND_ADDR=0.0.0.0 to let everybody who reaches the port do everything")
	}
	return c.missingBucket
}
