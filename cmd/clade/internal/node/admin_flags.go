package node

import (
	"github.com/spf13/pflag"

	"clade/cluster/local/config"
)

// adminFlags say where a node's admin API listens. Each has the name of its key in config.toml.
type adminFlags struct {
	https, metrics, page, tcp string
}

func (f *adminFlags) each(do func(name string, value *string, in *string, what string), c *config.Admin) {
	do("admin-https", &f.https, &c.HTTPS, "address for web UI, API and metrics, with tokens, as in 10.0.0.1:7772")
	do("admin-metrics", &f.metrics, &c.Metrics, "address that serves only Prometheus metrics, as in 10.0.0.1:7773")
	do("admin-page", &f.page, &c.Page, "address of the web UI for browsers on this machine, or none")
	do("admin-tcp", &f.tcp, &c.TCP, "metrics and the admin API, unencrypted: use --admin-https instead")
}

// add adds the flags. instead: they replace what config.toml says.
func (f *adminFlags) add(fl *pflag.FlagSet, instead bool) {
	f.each(func(name string, value, _ *string, what string) {
		if instead {
			what = "override " + name[:5] + "." + name[6:] + " in config.toml"
		}
		fl.StringVar(value, name, "", what)
	}, &config.Admin{})
}

// apply puts what was given into a configuration.
func (f *adminFlags) apply(c *config.Admin) {
	f.each(func(_ string, value, in *string, _ string) {
		if *value != "" {
			*in = *value
		}
	}, c)
}

// args repeats the flags that were given.
func (f *adminFlags) args() (out []string) {
	f.each(func(name string, value, _ *string, _ string) {
		if *value != "" {
			out = append(out, "--"+name, *value)
		}
	}, &config.Admin{})
	return out
}
