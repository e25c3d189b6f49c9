# The replicas run on different hosts: a lost host's volumes are detached only while a controller runs.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.controller.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1} # there may be no host for an additional replica
  selector:
    matchLabels: {app: clade-csi-controller}
  template:
    metadata:
      labels: {app: clade-csi-controller}
      annotations:
        checksum/config: {{ include "clade.config" . | sha256sum }}
    spec:
      serviceAccountName: controller
      priorityClassName: system-cluster-critical
      {{- if .Values.machines }}
      securityContext:
        seLinuxOptions: {type: spc_t} # for the socket's directory
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: clade-csi-controller}
      {{- include "clade.scheduling" (list .Values .Values.controller) | nindent 6 }}
      {{- if .Values.machines }}
      initContainers:
        # Before any volume is provisioned, it records outside the machines that the cluster exists.
        # If they all boot without their data, they then wait for it instead of creating another one.
        - name: await-cluster
          image: {{ include "clade.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              trap 'exit 1' TERM
              [ ! -e /etc/clade-created/created ] || exit 0
              clade csi mark-created --help 2>&1 | grep -q 'mark-created NAMESPACE' || exit 0 # an older image
              until timeout 20 clade node list; do sleep 2; done
              exec clade csi mark-created '{{ .Release.Namespace }}'
          env:
            - name: CLADE_API
              valueFrom:
                configMapKeyRef: {name: clade, key: api}
            - {name: CLADE_TOKEN_FILE, value: /etc/clade/token}
          volumeMounts:
            - {name: token, mountPath: /etc/clade, readOnly: true}
            - {name: created, mountPath: /etc/clade-created, readOnly: true}
      {{- end }}
      containers:
        - name: clade
          {{- include "clade.container" . | nindent 10 }}
          args:
            - csi
            - --mode=controller
            - --endpoint=unix:///csi/csi.sock
            - --driver-name={{ .Values.driverName }}
            {{- if include "clade.nvmeSecret" . }}
            - --nvme-secret-file=/etc/clade-nvme/secret
            {{- end }}
            {{- with (.Values.nvme).from }}
            - --nvme-from={{ . }}
            {{- end }}
          env:
            - name: CLADE_API
              valueFrom:
                configMapKeyRef: {name: clade, key: api}
            - name: CLADE_TOKEN_FILE
              value: /etc/clade/token
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: token, mountPath: /etc/clade, readOnly: true}
            {{- if include "clade.nvmeSecret" . }}
            - {name: nvme, mountPath: /etc/clade-nvme, readOnly: true}
            {{- end }}
        - name: provisioner
          image: {{ .Values.sidecars.provisioner }}
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=5m, --extra-create-metadata]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: {{ .Values.sidecars.attacher }}
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --retry-interval-max=30s]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: {{ .Values.sidecars.resizer }}
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m, --handle-volume-inuse-error=false]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        # It has nothing to do, and says so in its log, unless the cluster has the snapshot controller and its resource definitions.
        - name: snapshotter
          image: {{ include "clade.snapshotter" . }}
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=2m
            {{- if .Values.groupSnapshots.enabled }}, --feature-gates=CSIVolumeGroupSnapshot=true{{ end }}]
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- if (.Values.snapshotMetadata).enabled }}
        - name: snapshot-metadata
          image: {{ .Values.sidecars.snapshotMetadata }}
          args: [--csi-address=/csi/csi.sock, --port=50051, --tls-cert=/tls/tls.crt, --tls-key=/tls/tls.key]
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
      volumes:
        {{- with include "clade.nvmeSecret" . }}
        - name: nvme
          secret: {secretName: {{ quote . }} }
        {{- end }}
        {{- if (.Values.snapshotMetadata).enabled }}
        - name: tls
          secret: {secretName: {{ .Values.snapshotMetadata.tlsSecret }} }
        {{- end }}
        {{- if .Values.machines }}
        - name: created
          configMap: {name: clade-created, optional: true}
        {{- end }}
        - name: socket
          {{- if .Values.machines }}
          hostPath: # a plain 'kubectl drain' refuses pods with temporary volumes
            path: {{ .Values.kubeletDir }}/plugins/{{ .Values.driverName }}-controller
            type: DirectoryOrCreate
          {{- else }}
          emptyDir: {}
          {{- end }}
        - name: token
          secret: {secretName: {{ .Values.tokenSecret }} }
