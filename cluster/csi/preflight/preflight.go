// Package preflight does in a Job what the Helm chart cannot do when it is rendered without a
// cluster: it rejects unsafe changes, and creates the Secrets that do not exist yet. The checks are
// those of the chart's checks.yaml.
//
// Start with preflight.go.
package preflight

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"clade/cluster/refusal"
)

// Release is what the chart is about to apply.
type Release struct {
	Namespace, DriverName string
	Machines              []string
	Image, DataDir        string
	ScriptSHA256          string // of the command that starts a node
	Maintenance           bool
	Secrets               map[string]string // the key to generate, by the Secret's name
}

// Run checks the release against the cluster, and then creates its missing Secrets.
func (r *Release) Run(ctx context.Context, api *API, out io.Writer) error {
	if err := cmp.Or(r.checkDriver(ctx, api), r.checkNodes(ctx, api)); err != nil {
		return err
	}
	for name, key := range r.Secrets {
		created, err := api.createSecret(ctx, r.Namespace, name, key)
		if err != nil {
			return err
		}
		if created {
			fmt.Fprintln(out, "Created the Secret", name)
		}
	}
	fmt.Fprintln(out, "All checks passed.")
	return nil
}

func (r *Release) checkDriver(ctx context.Context, api *API) error {
	plugin, err := api.get(ctx, "/apis/apps/v1/namespaces/"+r.Namespace+"/daemonsets/node")
	if err != nil {
		return err
	}
	for _, arg := range plugin.container("clade-csi-node").Args {
		name, found := strings.CutPrefix(arg, "--driver-name=")
		if !found || name == r.DriverName {
			continue
		}
		volumes, err := api.get(ctx, "/api/v1/persistentvolumes")
		if err != nil {
			return err
		}
		if slices.ContainsFunc(volumes.Items, func(v object) bool { return v.Spec.CSI.Driver == name }) {
			return fmt.Errorf("driverName must remain %s, because PersistentVolumes name it", name)
		}
	}
	return nil
}

func (r *Release) checkNodes(ctx context.Context, api *API) error {
	nodes, err := api.get(ctx, "/apis/apps/v1/namespaces/"+r.Namespace+"/deployments/nodes")
	if err != nil {
		return err
	}
	running := nodes.container("clade-node")
	if running.script() != "" {
		err = cmp.Or(r.checkDropped(ctx, api), r.checkUpdate(running, nodes.Status.ReadyReplicas))
	}
	if err != nil || len(r.Machines) == 0 {
		return err
	}
	return cmp.Or(r.checkAdded(ctx, api, running.script()), r.checkPrivileges(ctx, api))
}

func (r *Release) checkDropped(ctx context.Context, api *API) error {
	if len(r.Machines) == 0 {
		return fmt.Errorf("without machines, this upgrade would stop all storage nodes in the namespace %s: "+
			"give your values file", r.Namespace)
	}
	pods, err := api.get(ctx, "/api/v1/namespaces/"+r.Namespace+"/pods?labelSelector=app%3Dclade-node")
	if err != nil {
		return err
	}
	for _, pod := range pods.Items {
		ready := slices.Contains(pod.Status.Conditions, condition{"Ready", "True"})
		if ready && !slices.Contains(r.Machines, pod.Spec.NodeName) {
			return fmt.Errorf("machines: this upgrade drops a working node. Run '%s', "+
				"and wait until it has left", refusal.Command("node", "retire", pod.Spec.NodeName))
		}
	}
	return nil
}

func (r *Release) checkUpdate(running container, ready int) error {
	for _, variable := range running.Env {
		if variable.Name == "CLADE_DIR" && variable.Value != r.DataDir {
			return fmt.Errorf("storage.dataDir must remain %s, or the nodes would lose their identities",
				variable.Value)
		}
	}
	stopAll := "Run 'kubectl -n " + r.Namespace + " delete deployment nodes', " +
		"which stops all nodes but keeps their data, and apply the chart again"
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(running.script())))
	switch {
	case sum == r.ScriptSHA256 && running.Image == r.Image:
		return nil
	case ready == 0:
		return fmt.Errorf("no storage node is ready, so a rolling update cannot finish. %s", stopAll)
	case r.Maintenance:
		return fmt.Errorf("storage.maintenance is for a stopped cluster, but storage nodes are working. %s", stopAll)
	}
	return nil
}

// checkAdded skips the machines of the running script: one that is being reinstalled has no Node.
func (r *Release) checkAdded(ctx context.Context, api *API, script string) error {
	for _, name := range r.Machines {
		if strings.Contains(script, "'"+name+"')") {
			continue
		}
		node, err := api.get(ctx, "/api/v1/nodes/"+name)
		if err != nil {
			return err
		}
		if node.Metadata.Name == "" {
			return fmt.Errorf("machines.%s: Kubernetes has no node with this name; see 'kubectl get nodes'", name)
		}
	}
	return nil
}

func (r *Release) checkPrivileges(ctx context.Context, api *API) error {
	const label = "pod-security.kubernetes.io/enforce"
	namespace, err := api.get(ctx, "/api/v1/namespaces/"+r.Namespace)
	if level := namespace.Metadata.Labels[label]; level != "" && level != "privileged" {
		return fmt.Errorf("the nodes need privileges: kubectl label --overwrite namespace %s %s=privileged",
			r.Namespace, label)
	}
	return err
}
