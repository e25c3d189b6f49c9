package daemon

import (
	"context"
	"fmt"
	"os"
	"time"

	"clade/cluster/local/guardian"
	"clade/cluster/local/logind"
	"clade/cluster/local/ownuse"
)

const safeguardsEvery = 10 * time.Second

// chartNamespace is the Kubernetes namespace in which the Helm chart runs this node, or "".
func chartNamespace() string { return os.Getenv("CLADE_POD_NAMESPACE") }

// watchSafeguards keeps a notice for each safeguard that this node lacks.
func (r *Runtime) watchSafeguards() {
	var reported map[guardian.Safeguard]string
	for {
		missing := r.missingSafeguards()
		for _, s := range guardian.Safeguards {
			if missing[s] == reported[s] {
				continue
			}
			what := ""
			if missing[s] != "" {
				what = s.Missing
			}
			r.SetNotice(s.Name, what, missing[s])
		}
		reported = missing
		select {
		case <-time.After(safeguardsEvery):
		case <-r.quit:
			return
		}
	}
}

// missingSafeguards returns the advice for each one. A machine that uses no volumes needs none,
// unless Kubernetes may start a pod there.
func (r *Runtime) missingSafeguards() map[guardian.Safeguard]string {
	missing := map[guardian.Safeguard]string{}
	grant := "on that machine: clade host setup, then systemctl restart clade"
	if chartNamespace() != "" {
		grant = "check the capabilities of that machine's container runtime"
		if delays, err := logind.ReadDelays(context.Background()); err != nil {
			missing[guardian.ShutdownSignal] = "run D-Bus and systemd-logind there, or drain before each shutdown"
		} else if !delays.Kubelet {
			s, do := whyNotGraceful(delays.Limit)
			missing[s] = do
		}
	} else if host := (ownuse.Host{Cluster: r.id.Cluster}); !host.UsesVolumes(r.id.Shelf) {
		return nil
	}
	for _, s := range guardian.MissingSafeguards() {
		missing[s] = grant
	}
	return missing
}

// gracePeriod is the shutdownGracePeriod that the manual asks for.
const gracePeriod = 3 * time.Minute

// whyNotGraceful explains a kubelet that does not delay shutdowns, given logind's limit. The
// kubelet raises that limit to its grace period, and gives up if another file overrides it.
func whyNotGraceful(limit time.Duration) (_ guardian.Safeguard, do string) {
	const configure = "set the kubelet's shutdownGracePeriod to 3m and shutdownGracePeriodCriticalPods to 2m"
	if limit == logind.DefaultLimit || limit >= gracePeriod {
		return guardian.GracefulShutdown, configure + ", and restart it"
	}
	return guardian.ShutdownDelay, fmt.Sprintf("raise it from %.0f s: write the lines [Login] and "+
		"InhibitDelayMaxSec=180 to /etc/systemd/logind.conf.d/zz-clade.conf, and restart systemd-logind and then the "+
		"kubelet. If you have not yet done so, first %s", limit.Seconds(), configure)
}
