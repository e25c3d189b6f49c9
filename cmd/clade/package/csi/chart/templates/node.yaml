apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels: {app: clade-csi-node}
  template:
    metadata:
      labels: {app: clade-csi-node}
      annotations:
        checksum/config: {{ include "clade.config" . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true # the SAN, or the NVMe/TCP connections
      hostPID: true # with --cgroup, this lets NBD servers outlive the pod
      {{- include "clade.scheduling" (list .Values .Values.node) | nindent 6 }}
      containers:
        - name: clade
          {{- include "clade.container" . | nindent 10 }}
          args:
            - csi
            - --mode=node
            - --endpoint=unix:///csi/csi.sock
            - --driver-name={{ .Values.driverName }}
            {{- if .Values.machines }}
            - --transport=nvme
            - --nvme-nodes={{ include "clade.nvmeNodes" . }}
            {{- else }}
            - --transport={{ .Values.transport }}
            {{- end }}
            - --node-id=$(NODE_NAME)
            {{- if include "clade.nvmeSecret" . }}
            - --nvme-secret-file=/etc/clade-nvme/secret
            {{- end }}
            {{- if not (include "clade.nvme" .) }}
            - --interface=$(SAN)
            - --cgroup=/host/cgroup/clade-csi
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - {name: CLADE_HOST_BUS, value: /host/dbus/system_bus_socket} # to flush before a shutdown
            {{- if not (include "clade.nvme" .) }}
            - name: SAN
              valueFrom:
                configMapKeyRef: {name: clade, key: interface}
            {{- end }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: {{ .Values.kubeletDir }}, mountPropagation: Bidirectional}
            - {name: state, mountPath: /var/lib/clade-csi}
            - {name: dev, mountPath: /dev}
            - {name: cgroup, mountPath: /host/cgroup}
            - {name: bus, mountPath: /host/dbus, readOnly: true}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            {{- if include "clade.nvmeSecret" . }}
            - {name: nvme, mountPath: /etc/clade-nvme, readOnly: true}
            {{- end }}
            {{- if include "clade.nvme" . }}
            - {name: sys, mountPath: /sys} # some runtimes mount it read-only in the host's network
            {{- end }}
        - name: registrar
          image: {{ .Values.sidecars.registrar }}
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path={{ .Values.kubeletDir }}/plugins/{{ .Values.driverName }}/csi.sock
            - --timeout=1m # after the default of 1 s, it exits on a busy host
          securityContext: {privileged: true} # for SELinux: the socket belongs to a privileged container
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registry, mountPath: /registration}
      volumes:
        {{- with include "clade.nvmeSecret" . }}
        - name: nvme
          secret: {secretName: {{ quote . }}, defaultMode: 256} # 0400
        {{- end }}
        {{- if include "clade.nvme" . }}
        - name: sys
          hostPath: {path: /sys, type: Directory}
        {{- end }}
        - name: socket
          hostPath: {path: {{ .Values.kubeletDir }}/plugins/{{ .Values.driverName }}, type: DirectoryOrCreate}
        - name: registry
          hostPath: {path: {{ .Values.kubeletDir }}/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: {{ .Values.kubeletDir }}, type: Directory}
        - name: state # the plugin's notes must outlive the pod
          hostPath: {path: {{ .Values.stateDir }}, type: DirectoryOrCreate}
        - name: dev
          hostPath: {path: /dev, type: Directory}
        - name: cgroup
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        - name: bus
          hostPath: {path: /run/dbus, type: DirectoryOrCreate}
        - name: modules
          hostPath: {path: /lib/modules}
