package config

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"queend/internal/disk/objstore"
	"queend/internal/disk/objstore/s3"
)

const (
	maxBackupSeconds = 24 * 3600
	maxBackupDays    = 100 * 365
)

// noBucket is the value of QUEEN_OBJECT_URL that turns the continuous backup off on purpose.
const noBucket = "off"

// bucketSettings lists the variables of continuous backup. Most are read by resolveBucket, and only if there is a
// bucket. The AWS variables are not listed, so that they are never shown or compared.
var bucketSettings = []Setting{
	{Name: "QUEEN_OBJECT_URL", Default: "",
		Effect: "bucket for continuous backup and offloading: s3://bucket/prefix, file:///path or off",
		set:    text(func(c *Config) *string { return &c.Broker.Objects.URL })},
	{Name: "QUEEN_OBJECT_ENDPOINT", Default: "", Effect: "URL of the S3 server, which an s3:// bucket needs",
		set: readElsewhere},
	{Name: "QUEEN_OBJECT_USE_ROLE", Default: "false", set: readElsewhere,
		Effect: "take the credentials for the bucket from the machine's AWS role"},
	{Name: "QUEEN_OBJECT_SSE", Default: "", set: readElsewhere,
		Effect: "server-side encryption of uploads: AES256, aws:kms or aws:kms:<key>"},
	{Name: "QUEEN_OBJECT_RESTORE", Default: "never", set: setRestore,
		Effect: "an empty data directory beside a backup stops the start; with if-empty, a single node restores it"},
	{Name: "QUEEN_BACKUP_INTERVAL_S", Default: "10", Effect: "time between uploads of the log to the bucket, in s",
		set: between(1, maxBackupSeconds, func(c *Config) *int64 { return &c.Broker.Objects.BackupSeconds })},
	{Name: "QUEEN_BACKUP_STOP_S", Default: "20", Effect: "how long a stop tries to upload the last writes, in s",
		set: between(1, maxBackupSeconds, func(c *Config) *int64 { return &c.backupStopS })},
	{Name: "QUEEN_BACKUP_DAYS", Default: "7", Effect: "days for which the bucket can restore every moment",
		set: text(func(c *Config) *string { return &c.backupDays })},
	{Name: "QUEEN_OBJECT_CACHE_MB", Default: "1024", Effect: "disk space for offloaded messages that were read from the bucket, in MiB",
		set: scaled(1, mebi, func(c *Config) *int64 { return &c.Broker.Objects.CacheBytes })},
}

func setRestore(c *Config, text string) error {
	if text != "never" && text != "if-empty" {
		return fmt.Errorf("%q is not never or if-empty", text)
	}
	c.Broker.Objects.RestoreIfEmpty = text == "if-empty"
	return nil
}

// resolveBucket opens the broker's bucket, if it has one.
func (c *Config) resolveBucket(env Environment) (err error) {
	objects := &c.Broker.Objects
	if objects.URL == noBucket {
		objects.URL, objects.Off = "", true
	}
	if objects.URL == "" && objects.RestoreIfEmpty {
		return errors.New("QUEEN_OBJECT_RESTORE: there is nothing to restore from without QUEEN_OBJECT_URL")
	}
	if objects.URL == "" {
		c.noteMissingBucket(env)
		return nil
	}
	days, ok := wholeNumber(c.backupDays)
	if !ok || days < 1 || days > maxBackupDays {
		return fmt.Errorf("QUEEN_BACKUP_DAYS: %v", outOfRange(c.backupDays, 1, maxBackupDays))
	}
	where, err := parseBucketURL(objects.URL)
	switch {
	case err != nil:
		return fmt.Errorf("QUEEN_OBJECT_URL: %w", err)
	case where.dir != "" && isWithin(where.dir, c.Broker.Dir):
		return fmt.Errorf("QUEEN_OBJECT_URL: %q is inside the data directory, and would be lost with it", where.dir)
	case where.dir != "" && env.Get("QUEEN_OBJECT_SSE") != "":
		return errors.New("QUEEN_OBJECT_SSE: a file:// bucket has no server that could encrypt")
	}
	objects.BackupDays, objects.StopTime = days, time.Duration(c.backupStopS)*time.Second
	objects.Store, err = where.open(env)
	return err
}

// noteMissingBucket reports a setting of the backup that has no bucket. It stops only a broker, because the commands
// also use these settings for a bucket that is their argument. An empty QUEEN_OBJECT_URL confirms the default.
func (c *Config) noteMissingBucket(env Environment) {
	i := slices.IndexFunc(bucketSettings, func(s Setting) bool { return c.value(s.Name).isSet() })
	if i < 0 || c.Broker.Objects.Off {
		return
	}
	err := fmt.Errorf("%s is set, but there is no backup without QUEEN_OBJECT_URL: name the bucket there, "+
		"or set QUEEN_OBJECT_URL=%s to run without one", bucketSettings[i].Name, noBucket)
	if c.lacks(env, "QUEEN_OBJECT_URL") {
		c.missingBucket = err
	} else {
		c.Notices = append(c.Notices, err.Error())
	}
}

// OpenBucket returns the store at an s3:// or file:// URL, with the endpoint and the credentials of env. It makes no
// request, so an error is a mistake in the URL or in a variable.
func OpenBucket(env Environment, bucketURL string) (objstore.Store, error) {
	where, err := parseBucketURL(bucketURL)
	if err != nil {
		return nil, err
	}
	return where.open(env)
}

// HasBucket reports whether QUEEN_OBJECT_URL names a bucket.
func HasBucket(env Environment) bool {
	where := env.Get("QUEEN_OBJECT_URL")
	return where != "" && where != noBucket
}

// OwnBucket is OpenBucket for QUEEN_OBJECT_URL, which must be set.
func OwnBucket(env Environment) (objstore.Store, error) {
	if !HasBucket(env) {
		return nil, errors.New("QUEEN_OBJECT_URL is not set")
	}
	return OpenBucket(env, env.Get("QUEEN_OBJECT_URL"))
}

// location is a directory, or else a prefix in a bucket.
type location struct{ dir, bucket, prefix string }

var (
	bucketPrefix = regexp.MustCompile(`^[\w.=/-]*$`)
	regionName   = regexp.MustCompile(`^[\w-]*$`)
	kmsKey       = regexp.MustCompile(`^aws:kms(?::([\w:/.-]+))?$`)
)

// parseBucketURL does not quote a URL that may contain a secret.
func parseBucketURL(text string) (location, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	switch {
	case scheme != "s3" && scheme != "file":
		return location{}, errors.New("the URL must be like s3://bucket/prefix or file:///path; " +
			"the address of a server belongs in QUEEN_OBJECT_ENDPOINT")
	case strings.ContainsAny(rest, "?#"), strings.Contains(rest, "@") && !strings.HasPrefix(rest, "/"):
		return location{}, errors.New("the URL must have no credentials, query or fragment; " +
			"credentials belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case scheme == "file":
		return parseDirURL(text, rest)
	}
	bucket, prefix, _ := strings.Cut(rest, "/")
	if s3utils.CheckValidBucketNameStrict(bucket) != nil {
		return location{}, errors.New("the name of a bucket has 3 to 63 lower-case letters, digits, dots and hyphens; " +
			"the address of a server belongs in QUEEN_OBJECT_ENDPOINT")
	}
	if prefix != "" {
		prefix = strings.TrimSuffix(prefix, "/") + "/"
	}
	if len(prefix) > 512 || !bucketPrefix.MatchString(prefix) || objstore.CheckFolder(prefix) != nil {
		return location{}, fmt.Errorf("the prefix %q must have up to 512 letters, digits and characters of ._=-/, "+
			"and no part that is empty or begins with a dot", prefix)
	}
	return location{bucket: bucket, prefix: prefix}, nil
}

func parseDirURL(text, path string) (location, error) {
	path, err := url.PathUnescape(path)
	if err != nil {
		return location{}, fmt.Errorf("%q has an invalid escape: write a percent sign as %%25", text)
	}
	if !strings.HasPrefix(path, "/") {
		return location{}, fmt.Errorf("%q needs three slashes and an absolute path, like file:///mnt/backup", text)
	}
	for _, m := range pathMistakes { // pathMistake would wait for a volume that hangs
		if m.sign.MatchString(path) {
			return location{}, fmt.Errorf("%q %s", text, m.cause)
		}
	}
	if filepath.VolumeName(path[1:]) != "" { // file:///C:/backup
		path = path[1:]
	}
	return location{dir: filepath.Clean(path)}, nil
}

func (l location) open(env Environment) (_ objstore.Store, err error) {
	if l.dir != "" {
		return objstore.NewDir(l.dir), nil
	}
	c := s3.Config{Bucket: l.bucket, Prefix: l.prefix}
	if c.Endpoint, err = parseEndpoint(env.Get("QUEEN_OBJECT_ENDPOINT")); err != nil {
		return nil, fmt.Errorf("QUEEN_OBJECT_ENDPOINT: %w", err)
	}
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION"} {
		if c.Region = env.Get(name); !regionName.MatchString(c.Region) {
			return nil, fmt.Errorf("%s: %q is not a region like eu-west-1", name, c.Region)
		} else if c.Region != "" {
			break
		}
	}
	sse := env.Get("QUEEN_OBJECT_SSE")
	if m := kmsKey.FindStringSubmatch(sse); m != nil {
		c.Encryption, c.KMSKey = s3.KMS, m[1]
	} else if strings.EqualFold(sse, s3.ServerKey) {
		c.Encryption = s3.ServerKey
	} else if sse != "" {
		return nil, errors.New("QUEEN_OBJECT_SSE: the value is not AES256, aws:kms or aws:kms:<key>")
	}
	if c.Keys, err = bucketKeys(env); err != nil {
		return nil, err
	}
	return s3.New(c), nil
}

// parseEndpoint has no default, so that a forgotten variable sends neither data nor a signature to the wrong provider.
func parseEndpoint(text string) (url.URL, error) {
	const example = "like https://s3.eu-west-1.amazonaws.com or http://127.0.0.1:8333"
	if text == "" {
		return url.URL{}, errors.New("an s3:// bucket needs the URL of its server, " + example)
	}
	u, err := url.Parse(text)
	if err != nil || !baseURL.MatchString(text) || u.Hostname() == "" {
		return url.URL{}, errors.New("the value must be a URL without credentials, " + example)
	}
	if strings.Trim(u.Path, "/") != "" {
		return url.URL{}, errors.New("the URL must have no path; the bucket belongs in QUEEN_OBJECT_URL")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return url.URL{}, fmt.Errorf("%s is not a port", u.Port())
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// isWithin reports whether a path is a directory or below it, also through symbolic links. Neither needs to exist.
func isWithin(path, dir string) bool {
	resolved := make(chan string, 1)
	go func() { resolved <- realPath(path) }()
	select {
	case path = <-resolved:
	case <-time.After(2 * time.Second): // a volume that hangs must not stop the start
	}
	rel, err := filepath.Rel(realPath(dir), path)
	return err == nil && filepath.IsLocal(rel)
}

// realPath returns an absolute path whose existing part has no symbolic links.
func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}
