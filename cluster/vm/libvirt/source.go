//go:build linux

package libvirt

import (
	"context"
	"fmt"
	"html"
	"regexp"
	"slices"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// A fenced host still runs its copy of a guest, and migrating that copy would add a second writer.
// No hook runs on the source of a migration, and none is told the source. So a running guest's
// metadata holds the NQN of its host, and the destination reads it there.
const metadataURI = "urn:clade:lock"

var hostElement = regexp.MustCompile(`:host xmlns:\w+=.` + metadataURI + `.>([^<]*)`)

// recordHost stores this host in the metadata of a guest that has started here. It never fails,
// because libvirt would kill the guest.
func (g guest) recordHost(ctx context.Context) {
	claims, _ := g.Claims()
	if !slices.ContainsFunc(claims, g.holds("")) {
		return
	}
	if nqn, err := g.NQN(ctx); err == nil {
		g.StartVirsh("metadata", "--domain", g.name, "--live", "--uri", metadataURI, "--key", "clade",
			"--set", "<host>"+html.EscapeString(nqn)+"</host>")
	}
}

// takeOverMetadata returns the NQN of a migration's source, or "" if the guest's XML has none. It
// prints the XML with this host's NQN instead, which libvirt then uses.
func (g guest) takeOverMetadata(ctx context.Context, domain []byte) (source string, _ error) {
	at := hostElement.FindSubmatchIndex(domain)
	if at == nil {
		return "", nil
	}
	nqn, err := g.NQN(ctx)
	if err != nil {
		return "", err
	}
	from, to := at[2], at[3]
	_, err = fmt.Fprintf(g.Out, "%s%s%s", domain[:from], html.EscapeString(nqn), domain[to:])
	return html.UnescapeString(string(domain[from:to])), err
}

// checkSource refuses a migration from a host that has lost one of the guest's disks.
func (g guest) checkSource(ctx context.Context, nqn string, volumes []*api.Volume) error {
	if nqn == "" {
		return nil
	}
	source, err := g.NameOf(ctx, nqn)
	if err != nil {
		return err
	}
	for _, v := range volumes {
		if !slices.Contains(v.Hosts, source) {
			stop := refusal.Shell("virsh", "destroy", g.name)
			return refusal.Refuse(refusal.InUse, "Its copy of the guest is outdated. Stop it there: "+stop,
				"the source of this migration has been fenced from volume %s", v.Name)
		}
	}
	return nil
}
