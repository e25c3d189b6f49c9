image:
  repository: clade-csi # the name that 'make image' gives it
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The machines on which the chart runs storage nodes, by their names in 'kubectl get nodes'. Blank disks are formatted.
#   h1: {address: 10.0.0.1, disks: [/dev/disk/by-id/nvme-A]}
#   h2: {address: 10.0.0.2, disks: [/srv/clade/disk], diskSize: 100GiB}  # a file, which is created
#   h3: {address: 10.0.0.3, witness: true}
# The keys rack and replaceID apply when a machine joins, like --rack and --replace-id of 'clade join'.
machines: {}

# These values apply only with machines. The chart then generates the Secrets clade, clade-join and clade-nvme,
# unless they exist. To use other Secrets, set tokenSecret, storage.joinSecret and nvme.secret.
storage:
  clusterName: clade # applies when the cluster is created
  noCreate: false # true: never create a cluster. The chart's ConfigMap clade-created implies that once one exists
  dataDir: /var/lib/clade
  backupDir: "" # a NAS for backup repositories, mounted at this path on every machine
  backupMemory: 1Gi # the memory limit of the backup agent, and of commands in its container
  joinSecret: clade-join # a Secret whose key "secret" holds at least 32 random characters
  maintenance: false # true: the pods start without their nodes, as 'clade recover' requires
  tolerations: [] # for your own NoSchedule taints
  resources: # set no CPU limit: a throttled node loses its lease
    requests: {cpu: 250m, memory: 1Gi} # busy pods share the CPUs by their requests: raise cpu if leases are lost

# Where the nodes send alerts; see 'clade alert set --help'. A change applies without a restart.
alerts:
  webhook: "" # the URL of an ntfy topic, or of a Slack-compatible receiver
  heartbeat: "" # a URL that is called every 30 s while the cluster serves
  mailTo: "" # addresses, separated by commas
  mailFrom: ""
  smtp: "" # host:port
  smtpTls: "" # starttls, tls or none
  smtpUser: ""
  smtpPassword: ""
  smtpCa: "" # as PEM
  secret: "" # instead of these values: an existing Secret with keys such as webhook, mail-to and smtp-password

# Without machines, the chart installs only the CSI driver, for nodes outside Kubernetes.
# The admin API (admin.https) of several Clade nodes, such as [https://10.0.0.1:7772, https://10.0.0.2:7772].
api: []
# The hosts' SAN interface: a name or an IP prefix on it. For several paths, give a list: [eth1, eth2].
# Set both api and interface. If both are empty, create the ConfigMap "clade" with these two keys yourself.
# The transport nvme needs no interface.
interface: ""
# An existing Secret whose key "token" holds a token with the role admin.
tokenSecret: clade

# A second Clade cluster needs a second release, with its own namespace, driverName, stateDir and class names.
driverName: csi.clade # never change it while claims exist: their PersistentVolumes name it
transport: auto # aoe, nbd, nbdfuse or nvme; drain each host when you change to or from nvme
stateDir: /var/lib/clade-csi
kubeletDir: /var/lib/kubelet # k0s: /var/lib/k0s/kubelet; MicroK8s: /var/snap/microk8s/common/var/lib/kubelet
createNamespace: false
disablePreflight: false # true: omit the Jobs that check a change, and that generate the Secrets under Argo CD
disableLivenessProbe: false # for machines that cannot start the CSI plugin's probe within 15 s

# The transport nvme needs one or both of these. A change applies to a host once it has been drained.
nvme:
  secret: "" # an existing Secret whose key "secret" holds at least 32 random bytes; hosts' keys are derived from it
  from: "" # the hosts' IP prefix, such as 10.0.2.0/24; set only this if their kernels lack NVMe authentication

# Each class also accepts default, reclaimPolicy and volumeBindingMode.
# The parameters layout, unit, domain and thin mean the same as the flags of 'clade volume create'.
# The parameter clone says how a claim with a dataSource gets its data: copy (the default), linked
# (an instant clone that depends on its source) or flatten (one that then becomes independent).
# trashPeriod, as in 7d, keeps the volume of a deleted claim for 'clade volume undelete'. With
# protected: "true", the volume cannot be deleted until you run 'clade volume protect VOLUME off'.
storageClasses:
  - name: clade
    parameters:
      csi.storage.k8s.io/fstype: ext4

# It is left out if the cluster lacks the snapshot CRDs. 'helm template' needs --api-versions snapshot.storage.k8s.io/v1.
volumeSnapshotClass:
  create: true
  name: clade
  deletionPolicy: Delete

# Snapshots of several claims at the same moment. Enable them only if the cluster has the
# VolumeGroupSnapshot CRDs: without these, the snapshotter does not start.
groupSnapshots:
  enabled: false
  apiVersion: "" # v1, v1beta2 or v1beta1; default: the newest that the cluster serves, or else v1
  className: clade
  deletionPolicy: Delete

# Changed block tracking for backup applications. It needs the SnapshotMetadataService CRD, v1beta1.
snapshotMetadata:
  enabled: false
  tlsSecret: snapshot-metadata # an existing TLS Secret for snapshot-metadata.NAMESPACE.svc
  caCert: "" # the CA that signed it, as PEM

controller:
  replicas: 2 # each runs on a different host
  nodeSelector: {}
  tolerations: []
node:
  nodeSelector: {} # set it if only some hosts are on the SAN
  tolerations:
    - operator: Exists

sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v5.3.0
  attacher: registry.k8s.io/sig-storage/csi-attacher:v4.13.1
  resizer: registry.k8s.io/sig-storage/csi-resizer:v1.14.0
  snapshotter: "" # default: the release that matches groupSnapshots.apiVersion
  snapshotMetadata: registry.k8s.io/sig-storage/csi-snapshot-metadata:v1.0.0
  registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.14.0
