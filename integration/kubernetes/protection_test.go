package kubernetes

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// twoVolumes is a pod with claims at /data and /log.
func twoVolumes(name, data, log, script string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {
  restartPolicy: Never, terminationGracePeriodSeconds: 1,
  volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}, {name: log, persistentVolumeClaim: {claimName: %s}}],
  containers: [{name: main, image: "clade.test/busybox:1.36.1-1", command: [sh, -ec, %q],
    volumeMounts: [{name: data, mountPath: /data}, {name: log, mountPath: /log}]}]}}`,
		name, data, log, script+"\nexec sleep inf")
}

// logFirst appends each number to the log, and then to the data. Both are durable before the next.
const logFirst = `for i in $(seq 1000000); do for f in /log/n /data/n; do echo $i >>$f; sync $f; done; echo $i; done`

func TestGroupSnapshot(t *testing.T) {
	c := newCluster(t)
	c.create(claim("data", fileSystem), claim("log", fileSystem), twoVolumes("writer", "data", "log", logFirst))
	c.sh("k label pvc data log app=db")
	c.awaitPods()
	c.writerProgresses()
	acknowledged := c.acknowledged()
	c.create(`{apiVersion: groupsnapshot.storage.k8s.io/v1beta1, kind: VolumeGroupSnapshot, metadata: {name: db},
  spec: {volumeGroupSnapshotClassName: clade, source: {selector: {matchLabels: {app: db}}}}}`)
	c.await("k wait --for jsonpath={.status.readyToUse}=true volumegroupsnapshot/db")
	c.sh("clade group snapshots | grep ' complete '; k delete pod writer")

	for _, source := range []string{"data", "log"} {
		member := fmt.Sprintf(`k get volumesnapshots -o jsonpath=`+
			`'{.items[?(@.spec.source.persistentVolumeClaimName==%q)].metadata.name}' | grep .`, source)
		c.await(member)
		c.create(claim("restored-"+source, fileSystem+
			", dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: "+c.sh(member)+"}"))
	}
	c.create(twoVolumes("reader", "restored-data", "restored-log", ""))
	c.awaitPods()
	last := func(file string) int {
		n, _ := strconv.Atoi(c.sh("k exec reader -- tail -n 1 " + file)) // none: 0
		return n
	}
	data, log := last("/data/n"), last("/log/n")
	if t.Logf("the data ends at %d and the log at %d", data, log); data < acknowledged || log < data || log > data+1 {
		t.Errorf("that state never existed after write %d", acknowledged)
	}
	c.sh("k delete volumegroupsnapshot db")
	c.await("clade group snapshots | grep 'no group snapshots'")
}

// startSite starts the cluster dr on the hosts' networks, and installs a second driver for it. In a
// disaster, that driver would run in another Kubernetes cluster.
func (c *cluster) startSite() (flag string) {
	c.Helper()
	const run = "$CLADE_KUBERNETES/run"
	c.Cleanup(func() {
		c.sh(`helm uninstall dr -n clade-dr --ignore-not-found --wait
			kubectl delete namespace clade-dr --ignore-not-found
			clade peer remove dr --yes || :; kill -KILL $(ip netns pids dr); ip netns delete dr`)
	})
	c.sh(strings.ReplaceAll(`ip netns add dr
		ip link add lan-dr master lan up type veth peer name eth0 netns dr
		ip link add san-dr master san mtu 9000 up type veth peer name eth1 mtu 9000 netns dr
		for link in lo eth0 eth1; do ip -n dr link set $link up; done
		ip -n dr address add 10.96.3.1/16 dev eth0
		truncate -s 4G RUN/dr.disk
		nsenter --net=/run/netns/dr clade init --serve --cluster dr --shelf 9 --dir RUN/dr --node dr --san eth1 \
			--advertise 10.96.3.1:7770 --admin-https 10.96.3.1:7772 --disk RUN/dr.disk >RUN/../logs/dr 2>&1 &`,
		"RUN", run))
	flag = " --dir " + run + "/dr"
	c.await("clade status" + flag)
	c.sh("$(clade peer invite --name dr | grep '^clade peer add') --name prod" + flag)
	c.sh(`kubectl create namespace clade-dr
		kubectl label namespace clade-dr pod-security.kubernetes.io/enforce=privileged
		clade token create csi --role admin` + flag + ` |
			kubectl -n clade-dr create secret generic clade --from-file=token=/dev/stdin
		helm install dr ../../cmd/clade/package/csi/chart -n clade-dr --wait --timeout 7m \
			-f stand-ins.yaml -f values.yaml \
			--set api=https://10.96.3.1:7772,driverName=dr.csi.clade,stateDir=/var/lib/clade-dr,controller.replicas=1 \
			--set volumeSnapshotClass.create=false,groupSnapshots.enabled=false --set-json 'storageClasses=[]'`)
	return flag
}

// TestClaimReturnsFromItsReplica follows the manual's section "Bring up Kubernetes claims".
func TestClaimReturnsFromItsReplica(t *testing.T) {
	c := newCluster(t)
	dr := c.startSite()
	c.Cleanup(func() { // the reclaim policy of a promoted claim is Retain
		c.sh("k delete pods,pvc --all")
		c.await(`[ -z "$(kubectl get volumeattachments -o name)" ]`) // a detach needs the PV and the driver
		c.sh("kubectl delete pv --all; kubectl delete storageclass replicated")
	})
	c.create(`{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: replicated}, provisioner: csi.clade,
  parameters: {replicateTo: dr, className: replicated}}`,
		strings.Replace(claim("db", fileSystem), "storageClassName: clade", "storageClassName: replicated", 1),
		workload{name: "writer", claim: "db", script: writer}.manifest())
	c.awaitPods()
	c.writerProgresses()
	n := c.acknowledged()
	c.sh("clade replication sync --peer dr")

	// A promotion skips the replica of a deleted volume, so it has to come first, as in a disaster.
	t.Log("the replica is promoted, and the claim is lost with its volume")
	c.sh("clade replication promote --peer prod --force --yes" + dr)
	c.sh("k delete pod writer; k delete pvc db")
	c.awaitNoVolumes()
	c.sh("clade replication manifests --peer prod --driver-name dr.csi.clade" + dr + " | kubectl apply -f -")
	c.create(workload{name: "reader", claim: "db"}.manifest())
	c.awaitPods()
	c.holdsFiles("reader", n)
}
