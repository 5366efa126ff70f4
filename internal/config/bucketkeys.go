package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"gopkg.in/ini.v1"

	"queend/internal/disk/objstore/s3"
)

// bucketKeys returns the source of a bucket's credentials: the machine's role if that is asked for, or else the AWS
// variables, or else the shared credentials file. No error contains a key.
func bucketKeys(env Environment) (func(context.Context) (s3.Keys, error), error) {
	useRole, err := parseToggle(cmp.Or(env.Get("QUEEN_OBJECT_USE_ROLE"), "false"))
	if err != nil {
		return nil, fmt.Errorf("QUEEN_OBJECT_USE_ROLE: %w", err)
	}
	if useRole {
		containerRole := env.Get("AWS_WEB_IDENTITY_TOKEN_FILE") + env.Get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") +
			env.Get("AWS_CONTAINER_CREDENTIALS_FULL_URI")
		if containerRole == "" && strings.EqualFold(env.Get("AWS_EC2_METADATA_DISABLED"), "true") {
			return nil, errors.New("QUEEN_OBJECT_USE_ROLE needs the metadata service, which AWS_EC2_METADATA_DISABLED forbids")
		}
		return s3.RoleKeys(), nil
	}
	if env.Get("AWS_ACCESS_KEY_ID")+env.Get("AWS_SECRET_ACCESS_KEY") != "" {
		keys, err := namedKeys(env.Get)
		return func(context.Context) (s3.Keys, error) { return keys, nil }, err
	}

	path, source := env.Get("AWS_SHARED_CREDENTIALS_FILE"), "AWS_SHARED_CREDENTIALS_FILE"
	if path == "" {
		const missing = "the bucket needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"AWS_SHARED_CREDENTIALS_FILE or QUEEN_OBJECT_USE_ROLE"
		home := cmp.Or(env.Get("HOME"), env.Get("USERPROFILE"))
		if home == "" {
			return nil, errors.New(missing)
		}
		path, source = filepath.Join(home, ".aws", "credentials"), missing+"; ~/.aws/credentials"
	}
	// The file is read for every call, so that its keys can be rotated.
	read := func(context.Context) (keys s3.Keys, err error) {
		text, err := ReadSecret(path)
		if err == nil {
			keys, err = profileKeys(text, cmp.Or(env.Get("AWS_PROFILE"), "default"))
		}
		if err != nil {
			return s3.Keys{}, fmt.Errorf("%s: %w", source, err)
		}
		return keys, nil
	}
	_, err = read(context.Background())
	return read, err
}

// keyText matches what can be sent in a header and is neither a comment nor two values.
var keyText = regexp.MustCompile(`^[!-~]*$`)

// namedKeys gets the keys by the names of their variables, which a credentials file has in lower case.
func namedKeys(get func(name string) string) (keys s3.Keys, err error) {
	read := func(name string, required bool) string {
		value := get(name)
		if value == "" && required {
			err = cmp.Or(err, fmt.Errorf("%s is missing", name))
		} else if !keyText.MatchString(value) {
			err = cmp.Or(err, fmt.Errorf("%s has a blank or a character that no key has", name))
		}
		err = cmp.Or(err, checkExpanded(name, value))
		return value
	}
	keys = s3.Keys{
		ID: read("AWS_ACCESS_KEY_ID", true), Secret: read("AWS_SECRET_ACCESS_KEY", true), Token: read("AWS_SESSION_TOKEN", false),
	}
	return keys, err
}

// profileKeys returns the keys of one profile in the text of a credentials file.
func profileKeys(text, profile string) (s3.Keys, error) {
	text = strings.NewReplacer("\r", "\n", "\ufeff", "", "\u00a0", " ").Replace(text)
	file, err := ini.LoadSources(ini.LoadOptions{
		InsensitiveKeys: true, SkipUnrecognizableLines: true, SpaceBeforeInlineComment: true, IgnoreContinuation: true,
	}, []byte(text))
	if err != nil { // it quotes a line
		return s3.Keys{}, errors.New("the file is not in the INI format of AWS credentials")
	}
	for _, section := range file.Sections() {
		// The second form is that of ~/.aws/config.
		if name := strings.Join(strings.Fields(section.Name()), " "); name == profile || name == "profile "+profile {
			values := section.KeysHash()
			keys, err := namedKeys(func(name string) string { return CleanValue(values[strings.ToLower(name)]) })
			if err != nil {
				return s3.Keys{}, fmt.Errorf("profile %q: %w", profile, err)
			}
			return keys, nil
		}
	}
	return s3.Keys{}, fmt.Errorf("the file has no section %q; AWS_PROFILE selects another", "["+profile+"]")
}
