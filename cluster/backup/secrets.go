package backup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"filippo.io/age"

	"clade/cluster/local/datadir"
)

// No error in this file may quote a file's contents.

// ReadKey returns the key in an age identity file.
func ReadKey(file string) (string, error) {
	lines, err := datadir.ReadLines(file)
	if err != nil {
		return "", fmt.Errorf("cannot read the key file: %w", err)
	}
	for _, line := range lines {
		if key, err := age.ParseX25519Identity(line); err == nil {
			return key.String(), nil
		}
	}
	return "", fmt.Errorf("%s is not a key file: it contains no valid age identity", file)
}

func generateKey() (string, error) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // age before 1.3 cannot read hybrid keys
	if err != nil {
		return "", err
	}
	return key.String(), nil
}

func writeKey(file, key string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the key file: %w", err)
	}
	_, err = fmt.Fprintf(f, "# The key of a Clade backup repository. No backup can be restored without it.\n%s\n", key)
	if err := cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	return syncDirectory(os.Open(filepath.Dir(file)))
}

// ReadCredentials returns S3 keys for a cluster to keep, so it rejects temporary ones.
func ReadCredentials(file string) (access, secret string, err error) {
	var c Config
	if err := c.LoadCredentials(file); err != nil {
		return "", "", err
	}
	if c.SessionToken != "" {
		return "", "", fmt.Errorf("%s contains AWS_SESSION_TOKEN: backups would stop when these temporary "+
			"credentials expire; use a permanent access key", file)
	}
	return c.AccessKey, c.SecretKey, nil
}

// LoadCredentials takes the S3 keys from an AWS credentials file or an environment file. If the
// file has several profiles, it takes the default profile.
func (c *Config) LoadCredentials(file string) error {
	var access, secret, token string
	lines, err := datadir.ReadLines(file)
	if err != nil {
		return fmt.Errorf("cannot read the credentials: %w", err)
	}
	text := strings.Join(lines, "\n")
	if _, profile, ok := strings.Cut("\n"+text, "\n[default]"); ok {
		text, _, _ = strings.Cut(profile, "\n[")
	}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		value = settingValue(value)
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "aws_access_key_id":
			if access != "" {
				return fmt.Errorf("%s contains several credentials; use a file with only one profile", file)
			}
			access = value
		case "aws_secret_access_key":
			secret = value
		case "aws_session_token":
			token = value
		}
	}
	if access == "" || secret == "" {
		return fmt.Errorf("%s contains no credentials; it needs the lines AWS_ACCESS_KEY_ID=ID and "+
			"AWS_SECRET_ACCESS_KEY=SECRET", file)
	}
	c.AccessKey, c.SecretKey, c.SessionToken = access, secret, token
	return nil
}

var (
	trailingComment = regexp.MustCompile(`\s+[#;].*`)
	plainQuotes     = strings.NewReplacer("\u201c", `"`, "\u201d", `"`, "\u2018", "'", "\u2019", "'")
)

// settingValue returns the value of a setting without its quotes, and without a comment after it.
func settingValue(text string) string {
	text = plainQuotes.Replace(strings.TrimSpace(text))
	if strings.HasPrefix(text, `"`) || strings.HasPrefix(text, "'") {
		value, _, _ := strings.Cut(text[1:], text[:1])
		return value
	}
	return trailingComment.ReplaceAllString(text, "")
}
