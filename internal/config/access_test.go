package config

import (
	"os"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
)

func TestOnlyTokensOrAnAddressOpenTheBrokerToTheNetwork(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.NilError(t, os.WriteFile("secret", []byte("s\n"), 0o600))
	f := func(environ string, tokens bool, address string) {
		t.Helper()
		c := mustLoad(t, strings.Fields(environ)...)
		assert.Equal(t, c.JWT.Enabled, tokens)
		assert.Equal(t, c.Bind, address)
		assert.Equal(t, c.value("QUEEN_BIND_ADDR").Text, address)
	}
	f("", false, "localhost")
	f("QUEEN_BIND_ADDR=0.0.0.0", false, "0.0.0.0")
	f("JWT_SECRET=s", true, "0.0.0.0")
	f("JWT_SECRET=s JWT_ENABLED=", true, "0.0.0.0")
	f("JWT_SECRET_FILE=secret", true, "0.0.0.0")
	f("JWT_JWKS_URL=http://127.0.0.1:1/keys JWT_ALGORITHM=auto", true, "0.0.0.0")
	f("JWT_SECRET=s QUEEN_BIND_ADDR=localhost", true, "localhost")
	f("JWT_SECRET=s JWT_ENABLED=false", false, "localhost")
}

func TestAKeyThatCannotBeUsedStopsTheStart(t *testing.T) {
	for _, environ := range []string{
		"JWT_PUBLIC_KEY=x", "JWT_PUBLIC_KEY=x JWT_ALGORITHM=RS256", "JWT_PUBLIC_KEY=x JWT_ALGORITHM=auto JWT_SECRET=s",
	} {
		_, err := Parse(strings.Fields(environ))
		assert.ErrorContains(t, err, "JWT_PUBLIC_KEY")
	}
}

func TestTokenSettingsWithoutAKeyStopTheStart(t *testing.T) {
	for _, variable := range []string{"JWT_SECRET=", "JWT_SECRET_FILE=", "JWT_JWKS_URL= ", "JWT_ISSUER=me"} {
		_, err := Parse([]string{variable})
		name, _, _ := strings.Cut(variable, "=")
		assert.ErrorContains(t, err, name)
		assert.ErrorContains(t, err, "JWT_ENABLED=false")
		mustLoad(t, variable, "JWT_ENABLED=false")
	}
}

func TestAContainerNeedsTokensOrAnAddress(t *testing.T) {
	check := func(variable string) error {
		return mustLoad(t, "QUEEN_DATA_DIR="+t.TempDir(), "QUEEN_IN_CONTAINER=true", variable).CheckServing()
	}
	for _, variable := range []string{"QUEEN_BIND_ADDR=", "JWT_ENABLED=false"} {
		assert.ErrorContains(t, check(variable), "JWT_SECRET")
		assert.ErrorContains(t, check(variable), "QUEEN_BIND_ADDR")
	}
	assert.NilError(t, check("JWT_SECRET=s"))
	assert.NilError(t, check("QUEEN_BIND_ADDR=0.0.0.0"))
}

func TestAProtectionIsLostOnlyIfItHasItsDefault(t *testing.T) {
	for i, on := range []string{
		"JWT_SECRET=s",
		"QUEEN_TENANCY_HEADER=1 QUEEN_KV_TRUSTED_PROXY=1",
		"QUEEN_ENCRYPTION_REQUIRED=yes QUEEN_ENCRYPTION_KEY=" + strings.Repeat("ab", 32),
	} {
		with := func(environ string) engine.Protection {
			return mustLoad(t, strings.Fields(environ)...).Protections()[i]
		}
		name := with("").Name
		assert.Equal(t, with(on), engine.Protection{Name: name, On: true})
		assert.Equal(t, with(name+"=false"), engine.Protection{Name: name})
		assert.Assert(t, strings.Contains(with("").IfLost, name+"=false"))
		assert.Equal(t, with(name+"="), with(""))
	}
}

func TestAPlaceholderIsNoSecret(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, text := range []string{
		"${JWT_SECRET}", "$JWT_SECRET", `"$secret"`, "${SECRET:-x}", "$(cat secret)", "%SECRET%", "$env:SECRET",
		"{{ .Values.secret }}", "${{ secrets.KEY }}", "prod-${SECRET}", "$NEW,$OLD", "$SECRET # from the vault\r",
	} {
		assert.NilError(t, os.WriteFile("secret", []byte(text), 0o600))
		for _, name := range []string{"JWT_SECRET", "QUEEN_RAFT_TOKEN"} {
			for _, variable := range []string{name + "=" + text, name + "_FILE=secret"} {
				_, err := Parse([]string{variable})
				assert.ErrorContains(t, err, name+" holds a variable that was not expanded", text)
			}
		}
		mustLoad(t, "JWT_SECRET="+text, "JWT_ENABLED=false")
		assert.Assert(t, mustLoad(t, "QUEEN_ENCRYPTION_KEY="+text).KeyWarning != "")
	}
	for _, secret := range []string{"pa$SWORD", "$aB3xY9", "$2b$12$abc", "x%AB%y", "a${b", "$"} {
		assert.Equal(t, mustLoad(t, "JWT_SECRET="+secret).JWT.tokens.Secret, secret)
	}
	_, err := namedKeys(func(name string) string { return "$" + name })
	assert.ErrorContains(t, err, "AWS_ACCESS_KEY_ID holds a variable")
}

func TestTheSettingsOfABackupNeedABucket(t *testing.T) {
	for _, variable := range []string{"QUEEN_OBJECT_ENDPOINT=http://127.0.0.1:1", "QUEEN_BACKUP_DAYS=730d"} {
		with := func(others ...string) *Config {
			return mustLoad(t, append(others, "QUEEN_DATA_DIR="+t.TempDir(), variable)...)
		}
		name, _, _ := strings.Cut(variable, "=")
		err := with().CheckServing()
		assert.ErrorContains(t, err, name)
		assert.ErrorContains(t, err, "QUEEN_OBJECT_URL=off")
		empty, off := with("QUEEN_OBJECT_URL="), with("QUEEN_OBJECT_URL=off")
		assert.NilError(t, empty.CheckServing())
		assert.DeepEqual(t, empty.Notices, []string{err.Error()})
		assert.NilError(t, off.CheckServing())
		assert.Equal(t, len(off.Notices), 0)
	}
}
