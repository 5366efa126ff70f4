package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
	"queend/internal/disk/objstore/s3"
)

// withBucket parses valid settings of a bucket, and further ones that override them. That makes no request.
func withBucket(more ...string) (*Config, error) {
	return Parse(append([]string{
		"QUEEN_OBJECT_URL=s3://bucket/prefix", "QUEEN_OBJECT_ENDPOINT=http://127.0.0.1:8333", "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=hunter1", "AWS_SECRET_ACCESS_KEY=hunter2", "AWS_SESSION_TOKEN=hunter3",
	}, more...))
}

func TestWithoutABucketItsSettingsAreNotRead(t *testing.T) {
	c, err := Parse(strings.Fields("AWS_ACCESS_KEY_ID=half AWS_REGION=? AWS_SHARED_CREDENTIALS_FILE=/missing " +
		"QUEEN_OBJECT_ENDPOINT=? QUEEN_OBJECT_SSE=? QUEEN_OBJECT_USE_ROLE=? QUEEN_BACKUP_DAYS=?"))
	assert.NilError(t, err)
	assert.Assert(t, c.Broker.Objects.Store == nil && len(c.Notices) == 0)
}

func TestTheBrokerGetsItsBucket(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my backup")
	c, err := withBucket("QUEEN_OBJECT_URL=file://"+strings.ReplaceAll(dir, " ", "%20"), "QUEEN_BACKUP_DAYS=30", "QUEEN_BACKUP_INTERVAL_S=2")
	assert.NilError(t, err) // although the directory is still missing
	objects := c.Broker.Objects
	assert.Assert(t, objects.BackupDays == 30 && objects.BackupSeconds == 2)
	assert.NilError(t, os.Mkdir(dir, 0o700))
	assert.NilError(t, objstore.Probe(t.Context(), objects.Store, "probe"))
}

func TestAMalformedSettingOfTheBucketStopsTheStart(t *testing.T) {
	f := func(name, want string, values ...string) {
		t.Helper()
		for _, value := range values {
			_, err := withBucket(name + "=" + value)
			assert.ErrorContains(t, err, want, value)
			assert.Assert(t, strings.HasPrefix(err.Error(), name) && !strings.Contains(err.Error(), "hunter"), err)
		}
	}
	f("QUEEN_OBJECT_URL", "must be like s3://", "bucket", "/mnt/backup", "https://a:hunter@host/bucket", "s3:/bucket")
	f("QUEEN_OBJECT_URL", "no credentials", "s3://a:hunter@bucket", "s3://a:hunter/x@bucket", "s3://bucket?k=hunter", "file://a:hunter@host/x")
	f("QUEEN_OBJECT_URL", "name of a bucket", "s3://", "s3:///x", "s3://ab", "s3://Bucket", "s3://host:9000/bucket", "s3://a..b", "s3://10.0.0.1/bucket")
	f("QUEEN_OBJECT_URL", "the prefix", "s3://bucket//", "s3://bucket/a//b", "s3://bucket/../a", "s3://bucket/$HOST", "s3://bucket/a b")
	f("QUEEN_OBJECT_URL", "three slashes", "file://", "file://mnt/backup", "file://./backup")
	f("QUEEN_OBJECT_URL", "invalid escape", "file:///100%")
	f("QUEEN_OBJECT_URL", "not expanded", "file:///$HOME/backup")
	f("QUEEN_OBJECT_ENDPOINT", "needs the URL of its server", "")
	f("QUEEN_OBJECT_ENDPOINT", "without credentials", "127.0.0.1:8333", "http://a:hunter@127.0.0.1", "http://127.0.0.1?hunter", "http://:80")
	f("QUEEN_OBJECT_ENDPOINT", "no path", "http://127.0.0.1/bucket")
	f("QUEEN_OBJECT_ENDPOINT", "not a port", "http://127.0.0.1:83333")
	f("QUEEN_OBJECT_SSE", "not AES256", "true", "aws:kms:", "kms")
	f("QUEEN_OBJECT_USE_ROLE", "not a boolean", "maybe")
	f("QUEEN_OBJECT_USE_ROLE", "AWS_EC2_METADATA_DISABLED forbids", "true")
	f("QUEEN_BACKUP_DAYS", "not a whole number", "0", "-1", "30d", "1.5", "1e9")
	f("AWS_REGION", "not a region", "EU (Ireland)")
	f("AWS_SECRET_ACCESS_KEY", "is missing", "")
	f("AWS_ACCESS_KEY_ID", "has a blank", "hunter1 hunter2")

	_, err := withBucket("QUEEN_OBJECT_URL=file:///mnt/backup", "QUEEN_OBJECT_SSE=AES256")
	assert.ErrorContains(t, err, "no server that could encrypt")
	_, err = withBucket("AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "HOME="+t.TempDir())
	assert.ErrorContains(t, err, "the bucket needs credentials")
}

func TestABucketMustBeOutsideTheDataDirectory(t *testing.T) {
	dir := t.TempDir()
	assert.NilError(t, os.Symlink(dir, dir+"/link"))
	for path, inside := range map[string]bool{
		"/data": true, "/data/backup": true, "/x/../data/a": true, "/link/data/backup": true, "/data-backup": false,
	} {
		_, err := withBucket("QUEEN_DATA_DIR="+dir+"/data", "QUEEN_OBJECT_URL=file://"+dir+path)
		assert.Equal(t, strings.Contains(fmt.Sprint(err), "inside the data directory"), inside, path)
	}
}

func TestTheBucketIsComparedAndItsCredentialsAreNot(t *testing.T) {
	a, err := withBucket("QUEEN_BACKUP_DAYS=30", "QUEEN_OBJECT_USE_ROLE=off")
	assert.NilError(t, err)
	b, err := withBucket("QUEEN_BACKUP_DAYS=30", "QUEEN_OBJECT_URL=s3://bucket/prefix/", "AWS_ACCESS_KEY_ID=other")
	assert.NilError(t, err)
	assert.DeepEqual(t, a.shared(), b.shared())
	assert.DeepEqual(t, slices.Sorted(maps.Keys(a.shared())), []string{"QUEEN_BACKUP_DAYS", "QUEEN_OBJECT_ENDPOINT", "QUEEN_OBJECT_URL"})
	assert.Assert(t, !strings.Contains(fmt.Sprint(a.Shown(), a.Notices), "hunter"))
}

const credentialsFile = "[default]\naws_access_key_id = id\naws_secret_access_key = hunter/2+=\n\n" +
	"[backup]\naws_access_key_id = other\naws_secret_access_key = secret\naws_session_token = token\n"

func TestACredentialsFileIsReadAsPeopleWriteIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	assert.NilError(t, os.WriteFile(path, []byte(credentialsFile), 0o600))
	source, err := bucketKeys(NewEnvironment([]string{"AWS_SHARED_CREDENTIALS_FILE=" + path}))
	assert.NilError(t, err)
	read := func(old, changed string) (s3.Keys, error) {
		assert.NilError(t, os.WriteFile(path, []byte(strings.ReplaceAll(credentialsFile, old, changed)), 0o600))
		return source(t.Context())
	}
	for _, change := range [][2]string{
		{"\n", "\r\n"}, {"\n", "\r"}, {"[default]", "\ufeff[default]"}, {" = ", "="}, {" = ", ": "}, {" = ", "\u00a0=\t"},
		{"\n", " \n  "}, {"= id", `= "id"`}, {"= id", "= id # old"}, {"= id", "= id ; old"}, {"aws_", "AWS_"},
		{"[default]", "# keys\n[ default ]"}, {"[default]", "[profile default]"},
	} {
		keys, err := read(change[0], change[1])
		assert.NilError(t, err, change)
		assert.Equal(t, keys, s3.Keys{ID: "id", Secret: "hunter/2+="}, change)
	}
	for _, change := range [][3]string{
		{"[default]", "[Default]", `no section "[default]"`}, {"[default]", "[hunter", "not in the INI format"},
		{"aws_secret_access_key", "secret", "AWS_SECRET_ACCESS_KEY is missing"}, {"hunter/", "hunter /", "has a blank"},
	} {
		_, err := read(change[0], change[1])
		assert.ErrorContains(t, err, change[2])
		assert.Assert(t, !strings.Contains(err.Error(), "hunter"), err)
	}
}

func TestAProfileIsChosenFromTheFileInTheHomeDirectory(t *testing.T) {
	home := t.TempDir()
	env := NewEnvironment([]string{"HOME=" + home, "AWS_PROFILE=backup"})
	_, err := bucketKeys(env)
	assert.Assert(t, MayMend(err), err)
	assert.NilError(t, os.Mkdir(home+"/.aws", 0o700))
	assert.NilError(t, os.WriteFile(home+"/.aws/credentials", []byte(credentialsFile), 0o600))
	source, err := bucketKeys(env)
	assert.NilError(t, err)
	keys, err := source(t.Context())
	assert.NilError(t, err)
	assert.Equal(t, keys, s3.Keys{ID: "other", Secret: "secret", Token: "token"})
}

func FuzzABucketURLNamesADirectoryOrAFolder(f *testing.F) {
	f.Add("s3://bucket/a/b")
	f.Add("file:///mnt/my%20backup")
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := parseBucketURL(text); err == nil {
			assert.Assert(t, filepath.IsAbs(l.dir) != (l.bucket != ""), l)
			assert.NilError(t, objstore.CheckFolder(l.prefix))
		}
	})
}

func TestTheAutomaticRestoreNeedsABucketAndASingleNode(t *testing.T) {
	url, on := "QUEEN_OBJECT_URL=file://"+t.TempDir(), "QUEEN_OBJECT_RESTORE=if-empty"
	_, err := Load([]string{on}, t.TempDir())
	assert.ErrorContains(t, err, "without QUEEN_OBJECT_URL")
	_, err = Load([]string{url, "QUEEN_OBJECT_RESTORE=true"}, t.TempDir())
	assert.ErrorContains(t, err, "is not never or if-empty")
	c, err := Load([]string{url, on, "QUEEN_RAFT_TOKEN=" + strings.Repeat("0123456789abcdef", 4)}, t.TempDir())
	assert.Assert(t, err == nil && c.Broker.Objects.RestoreIfEmpty, err)
	_, err = c.Member()
	assert.ErrorContains(t, err, "is for a single node")
}
