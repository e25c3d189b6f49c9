# The chart's values for the cluster of cluster.sh.
image: {repository: clade.test/clade-csi, tag: test}
api: ["https://10.96.2.1:7772", "https://10.96.2.2:7772", "https://10.96.2.3:7772"]
interface: eth1
transport: nbdfuse # the kernel's drivers do not work in a network namespace
kubeletDir: /var/lib/clade-kubelet
storageClasses:
  - name: clade
    parameters: {csi.storage.k8s.io/fstype: ext4}
  - name: clade-xfs
    parameters: {csi.storage.k8s.io/fstype: xfs, thin: true}
groupSnapshots: {enabled: true}
sidecars:
  provisioner: clade.test/csi-provisioner:test
  attacher: clade.test/attacher:test
  resizer: clade.test/csi-resizer:test
  snapshotter: clade.test/csi-snapshotter:test
  registrar: clade.test/csi-node-driver-registrar:test
