package config

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func noticesOf(t *testing.T, environ ...string) string {
	t.Helper()
	c, err := Parse(environ)
	assert.NilError(t, err)
	return strings.Join(c.Notices, "\n")
}

func TestAVariableNearASettingIsNamedWithoutItsValue(t *testing.T) {
	for meant, names := range map[string]string{
		"JWT_ENABLED": "JWT_ENABLE jwt_enabled JTW_ENABLED QUEEN_JWT_ENABLED " +
			"ENABLED_JWT ENABLE_JWT JWT-ENABLED",
		"QUEEN_DATA_DIR":       "QUEEND_DATA_DIR DATA_DIR QUEEN_DATADIR QEEN_DATA_DIR",
		"QUEEN_ENCRYPTION_KEY": "QUEEN_ENCRYPTION_KEYS ENCRYPTION_KEY",
		"QUEEN_TLS_CERT":       "QUEEN_TLS_CERT_FILE QUEEN_TLS_CRT QUEEN_TLS_CERTIFICATE",
		"RETENTION_INTERVAL":   "RETENTION_INTERVAL_SECONDS",
		"PORT":                 "QUEEN_PORT QUEEND_PORT PROT port",
		"AWS_ACCESS_KEY_ID":    "AWS_ACCESS_KEY",
	} {
		for name := range strings.FieldsSeq(names) {
			assert.Equal(t, noticesOf(t, name+"=hidden"), name+" is ignored; did you mean "+meant+"?")
		}
	}
	assert.Equal(t, noticesOf(t, "QUEEN_AUTH=hidden"), "QUEEN_AUTH is ignored: there is no such setting")
	for _, line := range []string{"JWT_SECRET: hidden==", "export JWT_SECRET=hidden"} {
		assert.Equal(t, noticesOf(t, line), "JWT_SECRET is ignored: its line does not have the form NAME=VALUE")
	}
}

func TestEverySettingIsRecognizedWithoutItsLastLetter(t *testing.T) {
	for _, s := range Settings() {
		assert.Check(t, nearest(s.Name[:len(s.Name)-1], knownVariables()) != "", s.Name)
	}
}

func TestTheVariablesOfOtherProgramsGetNoNotice(t *testing.T) {
	assert.Equal(t, noticesOf(t, strings.Fields(`PATH=x HOME=x HOST=x PWD=x _=x =C: LOGNAME=x TOKEN=x URL=x CONSOLE=x
		XDG_DATA_DIRS=x SSL_CERT_FILE=x AWS_DEFAULT_OUTPUT=x AWS_CA_BUNDLE=x QUEEND_URL=x QUEEN_TOKEN=x
		QUEEND_PORT=tcp://10.0.0.1:6632 QUEEN_SERVICE_HOST=x QUEEN_SERVICE_PORT_HTTP=1
		QUEEN_PORT_6632_TCP_ADDR=x`)...), "")
}

func TestAMisspellingIsNamedWhenItStopsTheStart(t *testing.T) {
	_, err := Load([]string{"JWT_ENABLED=true", "JWT_SECERT=hidden"}, "")
	assert.ErrorContains(t, err, "JWT_SECERT is ignored; did you mean JWT_SECRET?")
}

func TestAMisspelledVitalSettingStopsTheStartUnlessItsDefaultIsConfirmed(t *testing.T) {
	f := func(misspelled, remedy string, others ...string) {
		t.Helper()
		_, err := Load(append(others, misspelled+"=hidden"), "")
		name, _, _ := strings.Cut(remedy, "=")
		assert.ErrorContains(t, err, "set "+name)
		assert.Assert(t, !strings.Contains(err.Error(), "hidden"))
		_, err = Load(append(others, misspelled+"=hidden", remedy), "")
		assert.NilError(t, err)
	}
	f("JWT_ENABLE", "JWT_ENABLED=false")
	f("JWT_SECERT", "JWT_ENABLED=false")
	f("JWT_SECRET_FIEL", "JWT_ENABLED=false")
	f("export JWT_SECRET", "JWT_ENABLED=false")
	f("JWT_AUDIANCE", "JWT_AUDIENCE=", "JWT_SECRET=s")
	f("QUEEN_BIND_ADDRESS", "QUEEN_BIND_ADDR=", "JWT_SECRET=s")
	f("QUEEN_ENCRYPTION_KEYS", "QUEEN_ENCRYPTION_KEY=")
	f("QUEEN_TLS_CRT", "QUEEN_TLS_CERT=")
	f("QUEEN_TENANCY_HEADERS", "QUEEN_TENANCY_HEADER=false")
	f("QUEEN_OBJECT_URI", "QUEEN_OBJECT_URL=")
	f("QUEEN_DATADIR", "QUEEN_DATA_DIR=data")
	f("METRICS_RETENTION_DAY", "METRICS_RETENTION_DAYS=")

	f("JWT_KEY", "JWT_SECRET=s")
	f("JWT_KEY", "JWT_ENABLED=false")
	f("QUEEN_AUTH_SECRET", "JWT_ENABLED=false")
	f("QUEEN_BACKUP_URL", "QUEEN_OBJECT_URL=off")
	f("QUEEN_BUCKET_URL", "QUEEN_OBJECT_URL=file://"+t.TempDir())
	f("QUEEN_BACKUP_INTERVAL", "QUEEN_OBJECT_URL=")
	f("QUEEN_DATA", "QUEEN_DATA_DIR=data")
	f("queen_data_path", "QUEEN_DATA_DIR=")
	f("QUEEN_ENCRYPT_KEY", "QUEEN_ENCRYPTION_KEY=")
	f("QUEEN_SSL_CERTIFICATE", "QUEEN_TLS_CERT=")
}

func TestTheVariablesOfQueenAndKubernetesDoNotStopTheStart(t *testing.T) {
	mustLoad(t, strings.Fields(`QUEEN_CACHE_REFRESH_INTERVAL_MS=1 QUEEN_DATABASE_URL=x QUEEN_UDP_PEERS=x QUEEN_=x
		DATA_PATH=x BACKUP_URL=x QUEEN_DATA_SERVICE_HOST=x QUEEN_BACKUP_PORT=tcp://10.0.0.1:80
		JWT_SERVICE_PORT=80 JWT_PORT_80_TCP_ADDR=x`)...)
}

func TestAHarmlessMisspellingGetsOnlyANotice(t *testing.T) {
	for _, name := range []string{"JWT_ENABLE", "QUEEN_TAIL_MBS", "STATS_INTERVAL_MS", "POP_DEFAULT_TIMEOUT_MS"} {
		c, err := Load([]string{"JWT_SECRET=s", name + "=1"}, "")
		assert.NilError(t, err)
		assert.Assert(t, strings.HasPrefix(c.Notices[0], name+" is ignored"))
	}
}

func TestMisspellingsAreThoseOfOneVariableThatIsNotSet(t *testing.T) {
	env := NewEnvironment([]string{"QUEEN_URL=x", "QUEEND_TOKN=x", "QUEEND_TOKEN=x"})
	assert.DeepEqual(t, env.Misspellings("QUEEND_URL"), []string{"QUEEN_URL is ignored; did you mean QUEEND_URL?"})
	assert.Equal(t, len(env.Misspellings("QUEEND_TOKEN")), 0)
}
