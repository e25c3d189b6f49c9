package agent

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
)

// Config returns the settings and the secrets of one of a cluster's repositories. The client must
// use a node's unix socket.
func Config(ctx context.Context, c *client.Client, name string) (backup.Config, error) {
	config, err := Settings(ctx, c, name)
	if err != nil {
		return config, err
	}
	secrets, err := c.Backups().Secrets(ctx, name)
	if err != nil {
		return config, err
	}
	config.Key = secrets.Key
	config.AccessKey, config.SecretKey = secrets.AccessKey, secrets.SecretKey
	config.Proxy = secrets.Proxy
	return config, nil
}

func (a *Agent) config(ctx context.Context, name string) (backup.Config, error) {
	if a.SecretsDir == "" {
		return Config(ctx, a.Client, name)
	}
	config, err := Settings(ctx, a.Client, name)
	if err == nil {
		config.Key, err = backup.ReadKey(filepath.Join(a.SecretsDir, name+".key"))
	}
	if err == nil && strings.HasPrefix(config.URL, "s3://") {
		file := filepath.Join(a.SecretsDir, name+".credentials")
		config.AccessKey, config.SecretKey, err = backup.ReadCredentials(file)
	}
	return config, err
}

// Settings is Config without the secrets, for any client.
func Settings(ctx context.Context, c *client.Client, name string) (backup.Config, error) {
	list, err := c.Backups().Repositories(ctx)
	if err != nil {
		return backup.Config{}, err
	}
	i := slices.IndexFunc(list, func(r api.BackupRepository) bool { return r.Name == name })
	if i < 0 {
		const next = "see: clade backup repository list"
		return backup.Config{}, &api.Error{Refused: true, Code: api.CodeNotFound, Next: next,
			Message: "there is no backup repository named " + name + "; " + next}
	}
	r := &list[i]
	if strings.Contains(r.Proxy, "@") { // its password is hidden, so the environment must name the proxy
		r.Proxy = ""
	}
	return backup.Config{URL: r.URL, Endpoint: r.Endpoint, Region: r.Region, CA: r.CACert,
		Lock: time.Duration(r.LockDays) * 24 * time.Hour, BytesPerSecond: uint64(r.MBps * 1e6),
		ReadOnly: r.ReadOnly || r.Suspended, ID: r.ID, Proxy: r.Proxy, Addressing: r.Addressing}, nil
}
