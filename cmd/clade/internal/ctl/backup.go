package ctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/agent"
	"clade/cluster/client"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// NewBackupCommand returns clade backup.
func NewBackupCommand() *cobra.Command {
	env := newCommandEnv()
	return cli.ExitByCode(env.group(&cobra.Command{
		Use:   "backup",
		Short: "Back up volumes to S3 or a NAS, and restore them",
		Long: `Back up volumes to S3 or a NAS, and restore them.

Backups are incremental, compressed and encrypted. A restore needs only the repository
and its key file, so keep a copy of that file off site.`,
		Example: `  clade backup repository add nas /mnt/nas/clade --key-file nas.key
  clade backup schedule --all --to nas --daily 7 --monthly 12
  clade backup restore db db2 --from nas`,
	}, backupRepositoryCommand(env), backupScheduleCommand(env), backupCreateCommand(env),
		readOnly(backupListCommand(env)), backupVerifyCommand(env), backupRestoreCommand(env),
		backupExtractCommand(env), backupDeleteCommand(env), backupConnectCommand(env), backupPruneCommand(env),
		backupAcknowledgeCommand(env), backupAgentCommand(env.node)))
}

// backupSource has the flags that say which repository to read, and which of its series.
type backupSource struct {
	from    string
	query   backup.Query
	longJob bool // the command waits out an outage from its start

	keyFile, credentials, caFile string
	endpoint, region             string
	proxy, addressing            string
}

func (f *backupSource) addNamed(cmd *cobra.Command, fromUsage string) {
	fl := cmd.Flags()
	fl.StringVar(&f.from, "from", "", fromUsage+" (default: the cluster's only repository)")
	fl.StringVar(&f.query.Cluster, "cluster", "", "select the backups of this cluster, by name or id")
	fl.StringVar(&f.query.Series, "series", "", "select this series")
}

func (f *backupSource) add(cmd *cobra.Command) {
	f.addNamed(cmd, "a repository's name, directory or s3:// URL")
	fl := cmd.Flags()
	fl.StringVar(&f.keyFile, "key-file", "", "the key of the repository at a directory or URL")
	fl.StringVar(&f.endpoint, "endpoint", "", "URL of the S3 server")
	fl.StringVar(&f.credentials, "credentials", "", "file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	fl.StringVar(&f.region, "region", "", "the bucket's region (default: ask the server)")
	fl.StringVar(&f.caFile, "ca-file", "", "PEM file with the CA certificates of the S3 server")
	addRouteFlags(cmd, &f.proxy, &f.addressing)
}

// selectName enters NAME[@TIME] into a field of the query.
func (f *backupSource) selectName(field *string, arg string) error {
	name, at, timed := strings.Cut(arg, "@")
	if name == "" || (timed && (at == "" || f.query.Time != "")) {
		return refusal.UsageError("%q: write NAME, or NAME@TIME without --at", arg)
	}
	*field = name
	if timed {
		f.query.Time = at
	}
	return nil
}

// byURL reports whether the flags describe the repository, so that no cluster is needed.
func (f *backupSource) byURL() bool { return strings.Contains(f.from, "/") }

func (f *backupSource) configFromFlags() (c backup.Config, err error) {
	c = backup.Config{URL: f.from, Endpoint: f.endpoint, Region: f.region, ReadOnly: true}
	if f.keyFile == "" {
		return c, refusal.UsageError("--from with a directory or URL needs --key-file")
	}
	if !strings.Contains(f.from, ":/") {
		if c.URL, err = filepath.Abs(f.from); err != nil {
			return c, err
		}
	}
	if err := f.readFiles(&c); err != nil {
		return c, err
	}
	if err := c.Check(); err != nil {
		return c, refusal.UsageError("%w", err)
	}
	return c, nil
}

// readFiles enters the secrets that flags name, and the route to the server.
func (f *backupSource) readFiles(c *backup.Config) (err error) {
	c.Proxy = cmp.Or(f.proxy, c.Proxy)
	c.Addressing = cmp.Or(f.addressing, c.Addressing)
	if f.keyFile != "" {
		c.Key, err = backup.ReadKey(f.keyFile)
	}
	if err == nil && f.credentials != "" {
		err = c.LoadCredentials(f.credentials)
	}
	if err == nil && f.caFile != "" {
		var pem []byte
		pem, err = datadir.ReadPEM(f.caFile)
		c.CA = string(pem)
	}
	return err
}

// catalog is an open repository with its contents.
type catalog struct {
	*backup.Repository
	name, url string
	endpoint  string
	series    []backup.Series
	rows      map[string]api.BackupSeries // the series that the cluster continues; nil: unknown
	idle      map[string]api.BackupSeries // those that it only verifies; see openWithIdle
	writable  bool
}

var wholeSeriesID = regexp.MustCompile(`^[0-9a-f]{16}$`)

// open lists the repository. It opens it for writing if that is wanted and allowed.
func (f *backupSource) open(ctx context.Context, t *Target, write bool) (c *catalog, err error) {
	c = &catalog{}
	var config backup.Config
	if f.byURL() {
		config, err = f.configFromFlags()
	} else if config, err = f.configFromCluster(ctx, t); err == nil {
		c.rows, err = t.backups().series(ctx)
	}
	if err != nil {
		return nil, err
	}
	c.name, c.url, c.endpoint = f.from, config.URL, config.Endpoint
	c.writable = write && !config.ReadOnly
	config.ReadOnly = !c.writable
	defer cli.SayIfSlow(t.notices.cmd.ErrOrStderr(), "reading the repository")()
	if f.longJob {
		// An endpoint that was just typed, and that has never answered, is more likely wrong than
		// down.
		config.FailIfUnreachable = f.endpoint != ""
		ctx = backup.WaitOutOutages(ctx, showWaiting(t.notices.cmd))
	}
	if c.Repository, err = backup.Open(ctx, config); err != nil {
		return nil, err
	}
	only := ""
	if wholeSeriesID.MatchString(f.query.Series) {
		only = f.query.Series
	}
	if c.series, err = c.ListExpecting(ctx, only, c.name, slices.Collect(maps.Values(c.rows))); err != nil {
		return nil, err
	}
	if c.MayHideBackups(c.series) {
		warn(t.notices.cmd, "the credentials may not read the bucket's object lock configuration, "+
			"so locked backups that someone has deleted stay hidden; allow s3:GetBucketObjectLockConfiguration")
	}
	f.resolveAddress(ctx, t, c)
	return c, nil
}

// resolveAddress lets the address of an existing volume select that volume's backups.
func (f *backupSource) resolveAddress(ctx context.Context, t *Target, c *catalog) {
	named := func(s backup.Series) bool { return slices.ContainsFunc(s.Backups, f.query.Matches) }
	if f.byURL() || f.query.Volume == "" || slices.ContainsFunc(c.series, named) {
		return
	}
	if v, err := t.volumes().find(ctx, f.query.Volume); err == nil && v.Name != f.query.Volume {
		f.query.Volume, f.query.Serial = v.Name, v.Serial
	}
}

// continues reports whether the cluster writes a series here. This repository might be a copy.
func (c *catalog) continues(series string) bool { return c.rows[series].Repository == c.name }

// configFromCluster asks the node for the secrets too, unless they are given in files.
func (f *backupSource) configFromCluster(ctx context.Context, t *Target) (config backup.Config, _ error) {
	all, err := askCurrent(ctx, t, func(c *client.Client) ([]api.BackupRepository, error) {
		return c.Backups().Repositories(ctx)
	})
	if err != nil {
		return config, err
	}
	names := cli.Texts(all, func(r api.BackupRepository) string { return r.Name })
	if f.from == "" && len(all) == 1 {
		f.from = names[0]
	}
	switch {
	case len(all) == 0:
		return config, refusal.Refuse(refusal.NotFound,
			"Add one, or give --from with a directory or URL, and --key-file.",
			"the cluster has no backup repository")
	case f.from == "":
		return config, refusal.UsageError("choose a repository with --from: %s", strings.Join(names, ", "))
	}
	fetch := agent.Config
	if t.addr != "" && f.keyFile != "" {
		fetch = agent.Settings
	}
	config, err = ask(t, func(c *client.Client) (backup.Config, error) { return fetch(ctx, c, f.from) })
	if err != nil {
		return config, err
	}
	config.Endpoint = cmp.Or(f.endpoint, config.Endpoint)
	config.Region = cmp.Or(f.region, config.Region)
	config.Lock = 0 // only backups need the permission to lock
	err = f.readFiles(&config)
	return config, err
}

// find returns the readable backup that a query selects.
func (c *catalog) find(cmd *cobra.Command, q backup.Query, warn func(string)) (backup.Backup, error) {
	b, err := backup.Find(c.series, q)
	selection := func(q backup.Query) string {
		found, _ := backup.Find(c.series, q) // finding none is a result too
		return found.Series + "/" + found.Run
	}
	if err := refuseZonelessQuery(cmd, q, selection); err != nil {
		return b, err
	}
	if refusal.CodeOf(err) == refusal.NotFound {
		err = cmp.Or(c.renamed(q), err)
	}
	if err := cmp.Or(err, b.Err()); err != nil {
		return b, LocalError(err)
	}
	for _, text := range backup.Doubts(c.series, q, b) {
		warn(text)
	}
	return b, nil
}

// renamed returns an error with the name that a volume has in the wanted backup, or nil.
func (c *catalog) renamed(q backup.Query) error {
	for _, s := range c.series {
		if q.Volume == "" || (c.rows[s.ID].Volume != q.Volume && s.Newest().Name() != q.Volume) {
			continue
		}
		b, err := backup.Find([]backup.Series{s}, backup.Query{Time: q.Time, Cluster: q.Cluster, Series: q.Series})
		if err == nil && b.Group == "" && !b.Unreadable {
			return refusal.Refuse(refusal.NotFound, fmt.Sprintf("Ask for %s@%s instead.", b.Name(), b.Stamp()),
				"%s was named %s when it was backed up", q.Volume, b.Name())
		}
	}
	return nil
}

// showTransfer draws a bar on a terminal, and elsewhere prints a line every ten seconds.
func showTransfer(cmd *cobra.Command, title string) (report func(backup.Progress), finish func()) {
	w := cmd.ErrOrStderr()
	terminal := cli.IsTerminal(w)
	bar := cli.NewRegionProgress(w, title)
	last := time.Now()
	waiting := showWaiting(cmd)
	// A hard NFS mount hangs during an outage, and returns no error.
	silence := time.AfterFunc(time.Minute, func() { waiting("nothing has been transferred for a minute") })
	finish = func() {
		silence.Stop()
		bar.Finish()
	}
	return func(p backup.Progress) {
		silence.Reset(time.Minute)
		if p.Waiting != "" {
			bar.Finish()
			waiting(p.Waiting)
			return
		}
		if terminal && p.DoneBytes > 0 {
			bar.SetRegions(p.DoneBytes>>20, p.TotalBytes>>20+1)
		} else if !terminal && time.Since(last) > 10*time.Second {
			last = time.Now()
			fmt.Fprintf(w, "%s: %s of %s\n", title, humanize.IBytes(p.DoneBytes), humanize.IBytes(p.TotalBytes))
		}
	}, finish
}

// showWaiting returns a function that says why a command waits, at most twice a minute.
func showWaiting(cmd *cobra.Command) func(cause string) {
	var mu sync.Mutex
	var last time.Time
	return func(cause string) {
		mu.Lock()
		defer mu.Unlock()
		if cause != "" && time.Since(last) > 30*time.Second {
			last = time.Now()
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting to retry: %s\n", cause)
		}
	}
}

func backupAge(b backup.Backup) string {
	return cli.ShortDuration(max(0, time.Since(b.Time).Milliseconds()))
}
