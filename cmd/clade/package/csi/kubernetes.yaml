# Clade's CSI plugin for Kubernetes 1.31 or newer: see kubernetes.md in the manual. Replace REGISTRY by where you have pushed the image.
apiVersion: v1
kind: Namespace
metadata:
  name: clade-csi
  labels:
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.clade
spec:
  attachRequired: true # detaching is what fences a node
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: clade
provisioner: csi.clade
allowVolumeExpansion: true
reclaimPolicy: Delete
parameters:
  csi.storage.k8s.io/fstype: ext4
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: controller
  namespace: clade-csi
---
# The rights are those of the sidecars. The plugin itself never calls Kubernetes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: clade-csi-controller
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, delete, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch, create, update, patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, volumeattributesclasses]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [get, list, watch, patch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments/status]
    verbs: [patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotclasses, volumesnapshots]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: clade-csi-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: clade-csi-controller}
subjects:
  - {kind: ServiceAccount, name: controller, namespace: clade-csi}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: controller
  namespace: clade-csi
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: controller
  namespace: clade-csi
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: controller}
subjects:
  - {kind: ServiceAccount, name: controller, namespace: clade-csi}
---
# Two replicas on different machines: a lost machine's volumes are detached only while a controller runs.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: clade-csi
spec:
  replicas: 2
  selector:
    matchLabels: {app: clade-csi-controller}
  template:
    metadata:
      labels: {app: clade-csi-controller}
    spec:
      serviceAccountName: controller
      priorityClassName: system-cluster-critical
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: clade-csi-controller}
      containers:
        - name: clade
          image: REGISTRY/clade-csi:0.9.0
          args: [csi, --mode=controller, --endpoint=unix:///csi/csi.sock]
          env:
            - name: CLADE_API
              valueFrom:
                configMapKeyRef: {name: clade, key: api}
            - name: CLADE_TOKEN_FILE
              value: /etc/clade/token
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: token, mountPath: /etc/clade, readOnly: true}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v5.3.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=5m]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.9.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --retry-interval-max=30s]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v1.14.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --handle-volume-inuse-error=false]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        # It has nothing to do, and says so in its log, unless the cluster has the snapshot controller and its resource definitions.
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.3.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m]
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
        - name: token
          secret: {secretName: clade}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node
  namespace: clade-csi
spec:
  selector:
    matchLabels: {app: clade-csi-node}
  template:
    metadata:
      labels: {app: clade-csi-node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true # the SAN
      hostPID: true # with --cgroup, this lets NBD servers outlive the pod
      tolerations:
        - operator: Exists
      containers:
        - name: clade
          image: REGISTRY/clade-csi:0.9.0
          args:
            - csi
            - --mode=node
            - --endpoint=unix:///csi/csi.sock
            - --node-id=$(NODE_NAME)
            - --interface=$(SAN)
            - --cgroup=/host/cgroup/clade-csi
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - name: SAN
              valueFrom:
                configMapKeyRef: {name: clade, key: interface}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: state, mountPath: /var/lib/clade-csi}
            - {name: dev, mountPath: /dev}
            - {name: cgroup, mountPath: /host/cgroup}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.14.0
          args: [--csi-address=/csi/csi.sock, --kubelet-registration-path=/var/lib/kubelet/plugins/csi.clade/csi.sock]
          securityContext: {privileged: true} # for SELinux: the socket belongs to a privileged container
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registry, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/csi.clade, type: DirectoryOrCreate}
        - name: registry
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
        - name: state # the plugin's notes must outlive the pod
          hostPath: {path: /var/lib/clade-csi, type: DirectoryOrCreate}
        - name: dev
          hostPath: {path: /dev, type: Directory}
        - name: cgroup
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        - name: modules
          hostPath: {path: /lib/modules}
