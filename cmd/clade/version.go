package main

import (
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"

	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// versionInfo is what version prints.
type versionInfo struct {
	Version    string `json:"version"`
	Revision   string `json:"revision"`
	Modified   bool   `json:"modified"`
	Go         string `json:"go"`
	FeatureMin int    `json:"feature_min"`
	FeatureMax int    `json:"feature_max"`
	Protocol   int    `json:"protocol"`
}

func newVersionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "version", Short: "Print the version, feature levels and node protocol",
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := versionInfo{Version: daemon.Version, Revision: "unknown", FeatureMin: membership.MinFeatureLevel,
				FeatureMax: membership.MaxFeatureLevel, Protocol: wire.ProtocolVersion}
			if info, ok := debug.ReadBuildInfo(); ok {
				v.Go = info.GoVersion
				for _, s := range info.Settings {
					switch s.Key {
					case "vcs.revision":
						v.Revision = s.Value
					case "vcs.modified":
						v.Modified = s.Value == "true"
					}
				}
			}
			if asJSON {
				return cli.PrintJSON(cmd.OutOrStdout(), v)
			}
			modified := ""
			if v.Modified {
				modified = " (modified)"
			}
			fmt.Fprintf(cmd.OutOrStdout(),
				"clade %s, revision %.12s%s, %s\nfeature levels %d to %d, node protocol %d\n", v.Version, v.Revision,
				modified, v.Go, v.FeatureMin, v.FeatureMax, v.Protocol)
			return nil
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}
