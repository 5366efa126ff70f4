package config

import (
	"fmt"
	"slices"

	"queend/internal/base/datadir"
)

// A broker that has lost one of these switches would serve as before, and no client would notice that it now serves
// everybody, mixes the tenants or stores plaintext. The data directory therefore records which of them were on.
var protections = []string{"JWT_ENABLED", "QUEEN_TENANCY_HEADER", "QUEEN_ENCRYPTION_REQUIRED"}

// checkProtections fails if a switch that was on at the last start is off only by default.
func (c *Config) checkProtections() error {
	recorded, err := datadir.ReadProtections(c.Broker.Dir)
	if err != nil {
		return err
	}
	for _, name := range protections {
		if slices.Contains(recorded, name) && c.value(name).Source == FromDefault {
			return fmt.Errorf("%s was on when %s was last used, and is not set now: "+
				"restore the settings, or set %[1]s=false to turn it off", name, c.Broker.Dir)
		}
	}
	return nil
}

// RecordProtections stores which switches are on, for the next start. The caller has locked the data directory.
func (c *Config) RecordProtections() error {
	return datadir.WriteProtections(c.Broker.Dir, slices.DeleteFunc(slices.Clone(protections), func(name string) bool {
		on, _ := parseToggle(c.value(name).Text) //nolint:errcheck // Parse has accepted it
		return !on
	}))
}
