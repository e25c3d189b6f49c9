# The chart's values for the cluster of cluster.sh.
api: ["https://10.96.2.1:7772", "https://10.96.2.2:7772", "https://10.96.2.3:7772"]
interface: eth1
transport: nbdfuse # the kernel's drivers do not work in a network namespace
storageClasses:
  - name: clade
    parameters: {csi.storage.k8s.io/fstype: ext4}
  - name: clade-xfs
    parameters: {csi.storage.k8s.io/fstype: xfs, thin: true}
groupSnapshots: {enabled: true}
