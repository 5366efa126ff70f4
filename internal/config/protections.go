package config

import (
	"fmt"

	"queend/internal/engine"
)

// Protections returns the switches that a broker that serves must not lose. The commands that open a data directory
// do without them.
func (c *Config) Protections() []engine.Protection {
	const restore = "restore the settings"
	of := func(name string, on bool, was, remedy string) engine.Protection {
		p := engine.Protection{Name: name, On: on}
		if c.value(name).Source == FromDefault {
			p.IfLost = fmt.Sprintf("this data was last served with %s; %s, or set %s=false to go on without that",
				was, remedy, name)
		}
		return p
	}
	return []engine.Protection{
		of("JWT_ENABLED", c.JWT.Enabled, "a key for tokens", tokensOnHint),
		of("QUEEN_TENANCY_HEADER", c.Tenancy, "QUEEN_TENANCY_HEADER=true", restore),
		of("QUEEN_ENCRYPTION_REQUIRED", c.Broker.EncryptionRequired, "QUEEN_ENCRYPTION_REQUIRED=true", restore),
	}
}
