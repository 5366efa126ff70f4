package state

// ProtectionRow returns the key of the hidden row that says whether a protective setting is on. As a row, that fact is
// in every backup, and on every member of a cluster.
func ProtectionRow(setting string) Key {
	return Key{Tenant: DefaultTenant, Space: "\x00protections", Name: setting}
}
